"""What all examples share. `FIXED=1` selects the correct twin of each bug."""

import os
from typing import Any

import redis

FIXED = os.environ.get("FIXED") == "1"
REDIS_URL = os.environ.get("REDIS_URL", "redis://localhost:6379")

db: Any = redis.Redis.from_url(REDIS_URL, decode_responses=True)
