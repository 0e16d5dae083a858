// Package otlpconvert measures OTLP logs in protobuf and converts stored records to OTLP/JSON. It is separate
// from the receiver in package otlp, so that a program that only reads rows links no server or gRPC.
package otlpconvert
