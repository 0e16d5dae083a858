"""Runs one job with kafka-python."""
import logging
import sys

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.admin import NewTopic

from driver import job, records, report, stopping

logging.basicConfig()  # a failed authentication is only logged, and retried for a minute
topic = job["Topic"]
config = {"bootstrap_servers": job["Address"]}
if job["CA"]:
    config |= {"security_protocol": "SASL_SSL", "ssl_cafile": job["CA"], "sasl_mechanism": "PLAIN", "sasl_plain_username": "app", "sasl_plain_password": job["Password"]}


def produce():
    optional = {"compression_type": job.get("Codec"), "enable_idempotence": job["Idempotent"], "transactional_id": job.get("TransactionalID")}
    producer = KafkaProducer(**config, **{name: value for name, value in optional.items() if value})
    if "TransactionalID" in job:
        producer.init_transactions()
        producer.begin_transaction()
    for sent in [producer.send(topic, key=key, value=value, headers=headers, timestamp_ms=millis or None) for key, value, headers, millis in records()]:
        sent.get()
    if "TransactionalID" in job:
        end_transaction(producer)
    producer.close()


def end_transaction(producer):
    if "Group" in job:
        producer.send_offsets_to_transaction({TopicPartition(topic, 0): OffsetAndMetadata(job["Offset"], "", -1)}, job["Group"])
    if job["Ending"] == "fenced":
        successor = KafkaProducer(**config, transactional_id=job["TransactionalID"])
        successor.init_transactions()
        successor.close()
    if job["Ending"] == "abort":
        producer.abort_transaction()
    else:
        producer.commit_transaction()


def consume():
    isolation = "read_committed" if job["ReadCommitted"] else "read_uncommitted"
    consumer = KafkaConsumer(**config, isolation_level=isolation, group_id=job.get("Group"), auto_offset_reset="earliest")
    if "Group" in job:
        consumer.subscribe([topic])
    else:
        first = TopicPartition(topic, 0)
        consumer.assign([first])
        consumer.seek(first, consumer.offsets_for_times({first: job["Since"]})[first].offset if job["Since"] else job["Offset"])
    while not stopping.is_set():
        for messages in consumer.poll(1000).values():
            for m in messages:
                report(m.partition, m.offset, m.timestamp, m.key, m.value, m.headers)
    consumer.close()


def create():
    admin = KafkaAdminClient(**config)
    admin.create_topics([NewTopic(topic, 1, 1, topic_configs=job["Configs"])])
    assert topic in admin.list_topics()


{"produce": produce, "consume": consume, "create": create}[sys.argv[1]]()
