// Package prommetrics reports the metrics of an embedded Strandline to Prometheus, under the server's names:
//
//	db, err := strandline.Open(ctx, strandline.Options{Dir: "data", Metrics: prommetrics.New(registry)})
//
// It is a separate package so that other programs do not link Prometheus, OpenTelemetry and Protobuf.
package prommetrics
