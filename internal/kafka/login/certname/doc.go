// Package certname derives a principal's name from a client certificate as a
// Kafka broker does, so that existing ACLs apply to the same certificates.
//
// The subject is formatted as by X500Principal.getName in Java 17, and then
// mapped by rules in the syntax of Kafka's ssl.principal.mapping.rules. Patterns
// run on Go's regexp package. Parse rejects Java syntax that Go lacks or reads
// differently.
//
// The package does not verify certificates.
package certname
