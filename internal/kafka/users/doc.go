// Package users manages the SCRAM credentials and ACLs of the Kafka listener, and keeps a writer's
// acl.Directory current. It neither authenticates clients nor decides their requests.
//
// A change is one catalog transaction, which is acknowledged once it is in the recovery journal.
// That advances the witness, so a catalog that loses the change is stale, and no writer loads from it.
//
// Writers notice changes through the poll of topics. One that cannot reach the catalog keeps its
// rules, and watches the journal. It withdraws them when it finds a change there that it lacks.
package users
