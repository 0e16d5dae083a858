// Package otlprow reads the OTLP log records of a stored row in place, and renders them as text and JSON.
// The export, the filters and the readable format all use it.
//
//	row, err := otlprow.Parse(payload)
//	if err != nil { ... } // not OTLP logs
//	for record := range row.Records {
//		line = record.AppendLine(line[:0], otlprow.LineOptions{})
//	}
//
// The receiver stores one record per row, but a row that was appended directly may hold many.
// Parse checks the whole row, so nothing after it can fail. Byte slices point into the payload, and
// nothing is allocated unless a sender split one message into several fields.
//
// It imports neither a protobuf library nor OpenTelemetry, because the embedded library links it.
package otlprow
