// Package slotread reads what slots hold besides rows: their raw chunks, and the producer table
// of their chain.
//
// A chain's producer table is the newest snapshot in a SegmentStart, plus the appends after it.
// Before the auditor deletes the slot with that snapshot, SaveProducers stores the table as an
// object of its own. The table therefore outlives the slots, and needs no running writer.
package slotread
