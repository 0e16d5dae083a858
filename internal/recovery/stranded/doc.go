// Package stranded keeps track of acknowledged rows that a failover may have left on the old
// owner's disk. It has these families of state records:
//
//	local/      a writer has acknowledged local rows of a chain; removed once all are published
//	stranded/   such a writer was replaced; removed by salvage or by an operator
//	deleted/    a name or prefix was deleted, and with it the rows that the catalog did not have
//
// The forced deletes of older releases are under rebuild/forced/ until package formatlevel applies them.
//
// The rows themselves, and their quarantine, belong to package localtier. A SalvageRequest has the
// conditions under which an owner appends them again.
package stranded
