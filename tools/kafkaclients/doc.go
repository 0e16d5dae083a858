// Package kafkaclients tests the strandline binary with unmodified Kafka clients, and with
// franz-go's own integration tests. It is a separate module, so that no client is a dependency
// of the product. Run it with `make kafka-check`.
//
//	scenarios_test.go, group_test.go, transactions_test.go
//	                   what every client must be able to do
//	logins_test.go     every client with every way to log in
//	users_test.go      their users, ACLs and access tokens
//	clients_test.go    the table of clients and their common interface
//	franz_test.go, sarama_test.go, kafkago_test.go, kcat_test.go, java_test.go
//	                   one adapter each
//	driver_test.go     the adapter for the Node and Python programs in drivers/
//	consumer_test.go   a consumer in the background
//	server_test.go     the servers, all on loopback
//	proxy_test.go      a proxy that loses Produce responses or counts bytes
//	balancer_test.go   a TCP load balancer, and a proxy that observes the traffic between writers
//	metrics_test.go    a server's metrics
//	entry*_test.go     the clients through one address: the other suites, access, listings and faults
//	zones*_test.go     the traffic between three zones
//	apache_test.go     Apache Kafka's jars and broker
//	judge*_test.go     the comparison with that broker
//	streams_test.go, connect_test.go
//	                   Kafka Streams, Kafka Connect and Debezium
//	compacted_test.go  their server, and the replay of a compacted topic
//	backup*_test.go    Kafka Streams on the restore of a destroyed deployment
//	tools_test.go      Apache Kafka's command-line tools
//	migration*_test.go the steps of docs/guides/coming-from-kafka.md and mirrormaker.md
//	suite_test.go      franz-go's tests, as listed in testdata/franz-go.txt
//
// An adapter changes a client's default only where a scenario asks for the feature, or a comment says why.
package kafkaclients
