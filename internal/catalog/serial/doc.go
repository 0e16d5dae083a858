// Package serial has the transaction bodies of the catalogs that run one write at a time:
// catalog/sqlite, and the in-memory catalog of the tests and the simulator. Both embed Catalog, so
// the simulator runs the code that ships.
//
//	Catalog.AdvanceTrim ──> Config.Write ──> body ──> Rows     reads and writes tables
//	                        (the driver's     │
//	                        transaction)      └─────> Guards   decides; see package catalog
//
// No other write runs during a body, so a row that it has read is unchanged until it commits.
// PostgreSQL runs writes concurrently and locks rows, and therefore has its own bodies.
//
// A driver may run a body twice, and commits only the last run. A body therefore changes nothing
// but its rows and its result. It never iterates over a map, because the simulator is deterministic.
//
// This package has no SQL, takes no lock and does not retry. Operations that are little more than
// one query, such as listings and the state table, stay in the drivers.
package serial
