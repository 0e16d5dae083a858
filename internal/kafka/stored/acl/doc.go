// Package acl has the users and access control lists of the Kafka listener.
//
// A Binding allows or denies a principal one operation on some resources. Rules is an immutable
// index of bindings, which decides as Kafka's StandardAuthorizer does. A Directory holds the rules
// and the SCRAM credentials that a process has loaded, so that requests need no query.
//
// In the catalog, both are hashed into pages that one index record describes. Load reads a
// revision, and an Edit prepares the next.
//
// The numbers of the enumerations are those of the Kafka protocol. Tokens belong to package access.
package acl
