package check

import (
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// recordIs explains the records of 02.
func (f *KeyFacts) recordIs(e *Explanation) {
	if !f.exists() {
		return
	}
	switch k := f.key; k.Kind {
	case segment.KeyStamp:
		e.is(IsRecord, "the deployment ID object: records the bucket's deployment and class")
	case segment.KeyProducers:
		e.is(IsRecord, "the producer table of chain %s: used to recognise retries after its slots are deleted", k.Chain)
	case segment.KeyProducerWindow:
		e.is(IsRecord, "the producer checkpoint of chain %s: used to recognise retries of more producers than its slots list", k.Chain)
	case segment.KeyWitness:
		e.is(IsRecord, "the witness: used to detect a catalog that has lost commits")
	case segment.KeyJournal:
		e.is(IsRecord, "a recovery journal record: settings, deletions and row ranges for strandline rebuild")
		e.next("the auditor deletes it after writing a newer checkpoint")
		return
	case segment.KeyMirror:
		e.is(IsRecord, "a mirror key: encrypts the unpublished rows that a writer copies to the catalog")
		e.next("the auditor retires it once it is %s old and those rows are published, and deletes it one read grace (%s) later",
			spanText(mirrortable.KeyLife), spanText(f.ReadGrace))
		e.next("if the catalog does not list it, it is deleted after the orphan grace (%s), unless a rebuild holds it", spanText(f.OrphanGrace))
		return
	case segment.KeyTopology:
		e.is(IsRecord, "the record of epoch %d: shards, class, buckets", k.Chain.Epoch)
	case segment.KeyHead:
		e.is(IsRecord, "the head of chain %s: a checkpoint used to detect a rolled-back catalog", k.Chain)
	case segment.KeyTrim:
		e.is(IsRecord, "trim record %d of chain %s: the bucket's record of stream trims", k.N, k.Chain)
		e.next("the daily sweep merges old records into a snapshot and deletes them one read grace (%s) later", spanText(f.ReadGrace))
	}
	if k := f.key.Kind; (k == segment.KeyHead || k == segment.KeyTrim) && f.Chain == nil {
		e.why("the catalog has no such chain: was it rolled back? Nothing is deleted")
	}
	if f.key.Kind != segment.KeyTrim {
		e.next("nothing: records are never deleted")
	}
}

func (f *KeyFacts) otherIs(e *Explanation) {
	switch {
	case !f.exists() && f.Uploads == 0:
	case relayobject.IsKey(f.Key):
		e.is(DeadWaiting, "a relay object: encrypted Kafka messages between two zones; no stored row depends on it")
		e.next("the auditor deletes it once it is %s old, at the latest in its daily sweep", spanText(relayobject.Life))
	case f.key.Kind == segment.KeyDoctor:
		e.is(DeadWaiting, "a temporary object from doctor or bench")
		e.next("it is deleted when that command ends, or by the next strandline doctor")
	default:
		e.is(NotOurs, "not a Strandline key: it is never modified or deleted")
		e.next("if nothing else needs it, delete it with the store's own client")
	}
}
