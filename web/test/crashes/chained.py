"""Fails deep in the stack, and wraps the error."""
def read(depth):
    return parse(depth - 1) if depth else {}["currency"]
def parse(depth):
    return read(depth)
print("reading the settings", flush=True)
try:
    read(12)
except KeyError as missing:
    raise RuntimeError("the settings are incomplete") from missing
