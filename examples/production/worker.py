"""Ships orders. Row locks let every machine run a copy."""

import time

from database import transaction

while True:
    with transaction() as db:
        db.execute("SELECT id FROM orders WHERE NOT shipped LIMIT 100 FOR UPDATE SKIP LOCKED")
        for (order,) in db.fetchall():
            db.execute("UPDATE orders SET shipped = true WHERE id = %s", [order])
            print("shipping order", order)
    time.sleep(1)
