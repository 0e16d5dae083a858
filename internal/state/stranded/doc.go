// Package stranded keeps track of acknowledged rows that a failover may have left on the old
// owner's disk. It has three families of state records:
//
//	local/      a writer has acknowledged local rows of a chain; removed once all are published
//	stranded/   such a writer was replaced; removed by salvage or by an operator
//	deleted/    a stream was deleted after a failover, so salvage must not append its rows
//
// The rows themselves, and their quarantine, belong to package localtier.
package stranded
