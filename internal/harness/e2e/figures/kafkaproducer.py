"""Produces keyed records at a steady rate with librdkafka, and prints their latencies in ms."""

import json
import os
import sys
import threading
import time

from confluent_kafka import Producer, libversion

job = json.loads(sys.argv[1])
producer = Producer(job["config"])
latencies, errors = [], []


def delivered(error, message):
    if error:
        errors.append(str(error))
    else:
        latencies.append(message.latency() * 1000)


def poll():
    while not done.is_set():
        producer.poll(0.1)


def flush():
    if producer.flush(60) or errors:
        sys.exit(f"records were not acknowledged: {errors[:3]}")


for partition in range(job["partitions"]):
    producer.produce(job["topic"], b"warm-up", partition=partition, on_delivery=delivered)
flush()
latencies.clear()
print(libversion()[0], flush=True)

done = threading.Event()
poller = threading.Thread(target=poll)
poller.start()
start = time.monotonic()
for i in range(job["records"]):
    time.sleep(max(0, start + i / job["rate"] - time.monotonic()))
    producer.produce(job["topic"], os.urandom(job["bytes"]), str(i), on_delivery=delivered)
done.set()
poller.join()
flush()
print(json.dumps(latencies))
