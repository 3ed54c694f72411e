"""Places orders for 20 seconds, and fails unless all that the shop has accepted are shipped."""

import contextlib
import json
import sys
import time
from urllib.request import urlopen

accepted: set[int] = set()
for order in range(100):
    with contextlib.suppress(OSError), urlopen(f"http://web:8000/orders/{order}", b"", timeout=5):
        accepted.add(order)
    time.sleep(0.2)

missing = accepted
for _ in range(30):
    with contextlib.suppress(OSError), urlopen("http://web:8000/shipments", timeout=5) as reply:
        missing = accepted - set(json.load(reply))
    if accepted and not missing:
        print(f"all {len(accepted)} accepted orders were shipped")
        sys.exit()
    time.sleep(1)
sys.exit(f"of {len(accepted)} accepted orders, these were never shipped: {sorted(missing)}")
