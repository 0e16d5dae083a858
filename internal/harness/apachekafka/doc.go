// Package apachekafka runs Apache Kafka's broker and Java programs on loopback, for tests and
// benchmarks. It needs a JDK and Maven, which downloads the jars of pom.xml into the user's cache.
package apachekafka
