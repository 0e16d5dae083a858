// Package streamops implements the operations that users apply to streams by name or prefix:
// retention rules and their expiry, durable cursors, sizes and bulk deletion. The HTTP API, the
// auditor and the root package share it.
//
// Its state is in the catalog's state store, so it does not depend on a writer or an epoch:
//
//	retention/rules              the rules (catalog.PrefixRules)
//	retention/protected          the prefixes with deletion protection
//	arrivals/<chain>             when the chain's rows arrived
//	cursors/<hex stream>/<name>  one cursor
//	cursors/~<hex prefix>/<name> one prefix cursor
//	workers/…                    the leases of its members
//	expiry/<chain>               how far expiry has got; losing it only costs a scan
//	idle/<chain>/<hash>          streams that the chain's owner is to delete if they are still idle
//
// Rows are deleted by ordinary trims. The auditor removes their bytes as for any other trim.
package streamops
