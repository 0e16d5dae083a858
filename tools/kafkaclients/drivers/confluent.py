"""Runs one job with confluent-kafka."""
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from driver import job, records, report, stopping


def check(error, _message=None):
    if error:
        raise KafkaException(error)


def check_authentication(error):
    """librdkafka retries after any error, and would retry this one until the records time out."""
    if error.code() == KafkaError._AUTHENTICATION:
        check(error)


topic = job["Topic"]
config = {"bootstrap.servers": job["Address"], "error_cb": check_authentication}
if job["CA"]:
    config |= {"security.protocol": "SSL", "ssl.ca.location": job["CA"]}
if job["Certificate"]:
    config |= {"ssl.certificate.location": job["Certificate"], "ssl.key.location": job["Certificate"]}
if job["Mechanism"]:
    config |= {"security.protocol": "SASL_SSL", "sasl.mechanism": job["Mechanism"], "sasl.username": job["User"], "sasl.password": job["Password"]}
if job["TokenURL"]:
    oidc = {"method": "oidc", "token.endpoint.url": job["TokenURL"], "client.id": job["User"], "client.secret": job["Password"]}
    config |= {"sasl.oauthbearer." + name: value for name, value in oidc.items()}


def produce():
    optional = {"compression.codec": job.get("Codec"), "enable.idempotence": job["Idempotent"], "transactional.id": job.get("TransactionalID")}
    producer = Producer(config | {name: value for name, value in optional.items() if value})
    if "TransactionalID" in job:
        producer.init_transactions()
        producer.begin_transaction()
    for key, value, headers, millis in records():
        producer.produce(topic, key=key, value=value, headers=headers, timestamp=millis, on_delivery=check)
    while producer.flush(0.1) and not stopping.is_set():
        pass
    if "TransactionalID" in job:
        end_transaction(producer)


def end_transaction(producer):
    if "Group" in job:
        consumer = Consumer(config | {"group.id": job["Group"]})
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, job["Offset"])], consumer.consumer_group_metadata())
        consumer.close()
    if job["Ending"] == "fenced":
        Producer(config | {"transactional.id": job["TransactionalID"]}).init_transactions()
    if job["Ending"] == "abort":
        producer.abort_transaction()
    else:
        producer.commit_transaction()


def consume():
    # The client requires a group's name even if it joins none.
    consumer = Consumer(config | {"group.id": job.get("Group", "unused"), "auto.offset.reset": "earliest"})
    if "Group" in job:
        consumer.subscribe([topic])
    elif job["Since"]:
        consumer.assign(consumer.offsets_for_times([TopicPartition(topic, 0, job["Since"])]))
    else:
        consumer.assign([TopicPartition(topic, 0, job["Offset"])])
    while not stopping.is_set():
        m = consumer.poll(0.1)
        if m is not None:
            check(m.error())
            report(m.partition(), m.offset(), m.timestamp()[1], m.key(), m.value(), m.headers())
    consumer.close()


def create():
    admin = AdminClient(config)
    admin.create_topics([NewTopic(topic, 1, config=job["Configs"])])[topic].result()
    assert admin.describe_cluster().result().cluster_id == admin.list_topics().cluster_id


{"produce": produce, "consume": consume, "create": create}[sys.argv[1]]()
