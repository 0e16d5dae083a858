"""The input and output of the Python drivers, which driver_test.go describes."""
import base64
import json
import signal
import sys
import threading

job = json.load(sys.stdin)
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())


def decode(text):
    return None if text is None else base64.b64decode(text)


def encode(data):
    return None if data is None else base64.b64encode(data).decode()


def records():
    """Yields each record's key, value, headers and time, which is 0 if the client chooses it."""
    for r in job["Records"]:
        yield decode(r["Key"]), decode(r["Value"]), [(h["Key"], decode(h["Value"])) for h in r["Headers"] or []], r["Millis"]


def report(partition, offset, millis, key, value, headers):
    headers = [{"Key": k, "Value": encode(v)} for k, v in headers or []]
    record = {"Partition": partition, "Offset": offset, "Millis": millis, "Key": encode(key), "Value": encode(value), "Headers": headers}
    print(json.dumps(record), flush=True)
