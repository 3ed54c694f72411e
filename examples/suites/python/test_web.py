import django.test
import fastapi.testclient
import web_django  # noqa: F401 (it configures Django)
import web_fastapi
import web_flask
from settings import db


def test_one_vote_each():
    client = web_flask.app.test_client()
    assert client.post("/votes/ada/tea").status_code == 201
    assert client.post("/votes/ada/coffee").status_code == 409


def test_a_room_is_booked_once():
    client = django.test.Client()
    assert client.post("/rooms/12/ada").status_code == 201
    assert client.post("/rooms/12/bob").status_code == 409


def test_unsubscribing():
    db.sadd("subscribers", "ada@example.com", "bob@example.com")
    client = fastapi.testclient.TestClient(web_fastapi.app)
    assert client.delete("/subscribers/ada@example.com").json() == {"unsubscribed": True}
    assert db.smembers("subscribers") == {"bob@example.com"}
