// Package formatlevel raises a deployment's format level, which keeps out the releases that would
// mishandle its data. A level is never lowered.
//
// A level is stored twice. The catalog's schema version makes older processes refuse the catalog.
// A journaled state record makes their rebuild fail, and tells this version's rebuild the level.
//
//	a new deployment        Initialize   the newest level
//	a writable open         Migrate      at least Oldest
//	strandline upgrade      Upgrade      the newest level
//	a rebuild               Restore      the level that the deployment had, and at least Oldest
//
// Code that writes can therefore assume Oldest. A feature that needs a later level calls Read, because
// the previous release may run until strandline upgrade. Read-only opens accept every level.
package formatlevel
