// Command figures measures a deployment of real processes on a MinIO and a PostgreSQL
// server that it starts on this machine, against what was aimed at:
//
//	go run ./internal/harness/e2e/figures [-dir DIR] [-json]
//
// Rows a second over HTTP with local acknowledgements, the time that a shared
// acknowledgement takes, and how fast a cold `cat` of a settled stream is beside the bare
// client of the same library with the same ranges. All share the machine's cores, the
// measuring process among them, so that it says something on a quiet machine only.
//
//	main.go    flags, the order, the table
//	append.go  the two figures of appends
//	cat.go     the stream, `cat` and the bare client, in turns
//	record.go  which ranges `cat` reads: a proxy that writes them down
//
// With the argument s3 it measures speed and cost behind faultproxy.S3Profile instead. This
// is `make bench-s3`:
//
//	go run ./internal/harness/e2e/figures s3 [-rows NAME,...] [-scale 0.05] [-jitter 0.2]
//
//	s3.go         flags, scenarios and the table
//	s3deploy.go   a deployment behind the proxy, and its processes
//	s3bare.go     baselines of the bare S3 client
//	s3write.go    acknowledgement latency, slot size and upload rate
//	s3read.go     reads of settled history and of small slots
//	s3follow.go   followers
//	s3mirror*.go  ack=mirrored: cost, latency, failover and reads
//	s3kafka*.go   Kafka clients; librdkafka is run by kafkaproducer.py
//	s3streams.go  many streams
//	s3backup*.go  backup and restore, compared with s5cmd
//	s3peer.go     SlateDB, run by tools/bench/slatedb/peer.js
//	peer*.go      other stream servers: the comparisons, their loads, protocols and processes
//
// With the argument kafka it runs Kafka's Java client against Apache Kafka and Strandline in
// alternating rounds. This is `make bench-kafka`:
//
//	kafka.go           flags, rounds and the tables
//	kafkaloads.go      the workloads and their targets
//	kafkacleaned.go    the read of a cleaned partition
//	kafkasustained.go  the workloads that run only on request
//	kafkakeyed.go      their keyed load and its replay
//	kafkaimport.go     topics import against MirrorMaker
//	kafkaentry.go      writers with entries, and topics whose records take one route
//	kafkahop.go        a relayed connection against a direct one
//	kafkazone*.go      three zones with and without a relay window: the rows, their load and the bill
//	kafkatrial.go      the setups
//	kafkaservers.go    their servers
//	kafkausage.go      the servers' CPU, memory, SQL statements and refs
//	kafkajava.go       the broker's JVM, and the client's, which runs KafkaBench.java
package main
