// Package otlprow measures OTLP logs in protobuf and converts stored records to JSON. It is separate
// from the receiver in package otlp, so that a program that only reads rows links no server or gRPC.
package otlprow
