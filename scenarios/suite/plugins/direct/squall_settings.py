"""What `squall test` tells each Python process in the direct mode. `src/direct/workspace.rs` writes it."""

from __future__ import annotations

import json
import os
from typing import Any

FOLDER = os.path.dirname(__file__)
LOCALHOST = "127.0.0.1"

with open(os.path.join(FOLDER, "direct.json"), "rb") as file:
    SETTINGS: dict[str, Any] = json.load(file)
