// Package otlpjson converts rows that were received as OTLP logs to JSON. It works with rows from
// the client and from an embedded database, and is separate so that the client does not depend on
// OpenTelemetry.
package otlpjson
