"""Room bookings on Django."""

from typing import Any

import django
from django.conf import settings
from django.http import JsonResponse
from django.urls import path
from settings import FIXED, db

settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["testserver"], SECRET_KEY="example")
django.setup()


def book_room(request: Any, room: str, guest: str) -> Any:
    """Race: two guests both find the room free."""
    if FIXED:
        is_booked = db.hsetnx("rooms", room, guest)
    else:
        is_booked = not db.hexists("rooms", room)
        if is_booked:
            db.hset("rooms", room, guest)
    return JsonResponse({"room": room}, status=201 if is_booked else 409)


urlpatterns = [path("rooms/<room>/<guest>", book_room)]
