// Package rebuild creates a catalog from the buckets alone.
//
//	live.go      refuse a deployment whose writers or auditors are running
//	rollcall.go  find idle auditors through the bucket
//	stamp.go     start a generation, which stops the processes of the old catalog
//	frombackup.go cooperate with a restore from a backup
//	primary.go   check that each class is given with its primary bucket
//	scan.go      list each bucket once and read every footer
//	leads.go     look for the objects that a listing omits
//	records.go   read the journal, heads, trims and epochs
//	gaps.go      notice lost journal entries, and hold expiry
//	mirror.go    publish the previous catalog's mirrored rows
//	fence.go     find the end of each chain and close it
//	replaced.go  choose between copies of a slot that hold different segments
//	history.go   follow the links back from there; derive slot and term rows
//	restored.go  accept slots that were put back after an earlier rebuild
//	forgotten.go delete the rows of forgotten streams again
//	cover.go     choose an object for every live row
//	verify.go    find the rows that no object holds
//	count.go     the same where the journal does not describe the rows
//	suspects.go  mark the streams that such rows may belong to
//	markedlost.go tell earlier losses from new ones
//	findings.go  record the losses until an operator accepts them
//	transactions.go, txnoffsets.go, doubts.go
//	             restore Kafka transactions and their offsets, and list those that are undone
//	rows.go      turn the result into catalog rows
//	load.go      fill the catalog and open a new epoch
//	forreading.go fill a temporary catalog instead, for reads of a running deployment
//
// A rebuild deletes no data. After a failure at any point, run it again. Of two concurrent
// rebuilds, the one that started later wins and the other fails.
package rebuild
