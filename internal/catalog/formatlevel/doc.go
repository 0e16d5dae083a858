// Package formatlevel raises a deployment's format level, which keeps out the releases that would
// mishandle its data. A level is never lowered.
//
// A level is stored twice. The catalog's schema version makes older processes refuse the catalog.
// A journaled state record makes their rebuild fail, and tells this version's rebuild the level.
//
//	a new deployment        Initialize   the newest level
//	a writable open         Migrate      at least Oldest
//	strandline upgrade      Upgrade      the newest level
//	a rebuild               Restore      the level that the deployment had
//	a feature of 0.4.0      RaiseTo04    Release04
//
// No function takes a level, so that a client's request cannot end downgrades. A feature that needs
// a level after Release04 calls Read, and refuses with the advice to run strandline upgrade.
//
// Releases before 0.3.0 are also kept out by forgetting a stream; see forgotten.Prepare.
package formatlevel
