// Package lag sums the lag of all Kafka groups and cursors, and samples it for metrics, status and the
// console's history. streamops.Measurement computes every figure.
package lag
