package rebuild

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const lostRecordNote = "A record of deletions or settings is missing or corrupt. Deleted rows may have returned: repeat recent trims and deletes, and check retention and graces."

// LostRecord reports whether this rebuild found that a record of deletions or settings is missing or corrupt.
func (r *Report) LostRecord() bool { return slices.Contains(r.Notes, lostRecordNote) }

// checkGaps holds expiry if an acknowledged change may be lost, because it may have been a rule
// that protects rows.
func (r *run) checkGaps(ctx context.Context) error {
	r.links.Name(r.lastEntry.Generation, r.lastEntry.Number)
	absent, incomplete := r.links.Gaps()
	gap := r.lostTrims && (r.exported == nil || !r.previousCurrent) || len(absent)+len(incomplete) > 0
	for _, id := range absent {
		key := segment.JournalKey(id.Generation, id.Number, 0)
		if _, err := r.buckets[0].Head(ctx, key); err == nil {
			r.buckets[0].omitted = append(r.buckets[0].omitted, key)
			return errUnlisted
		} else if !errors.Is(err, objstore.ErrNotFound) && !isDamage(err) {
			return err
		}
		r.damaged(key, "this journal record was written, but is not in the bucket")
	}
	if gap {
		r.caveat(lostRecordNote)
	}
	topic.RestoreExemptions(r.state)
	suspended := r.restoreUsers(gap)
	return r.holdExpiry(gap || suspended) // status reports the hold, and one confirmation ends both
}

// restoreUsers suspends Kafka's users and ACLs if a revocation may be lost, and reports whether they are suspended.
func (r *run) restoreUsers(gap bool) bool {
	fromCurrentCatalog := r.exported != nil && r.previousCurrent
	hasBase := r.checkpointed || fromCurrentCatalog
	restored := acl.Restore(r.state, gap || !hasBase)
	if restored.Suspended {
		r.caveat("Revoked Kafka users or ACLs may have returned, so only tokens are admitted. Check them with the superuser's token, then run strandline retention confirm.")
	} else if restored.Partial {
		r.caveat("An unfinished change of Kafka users or ACLs was restored in part. Repeat the last changes.")
	}
	return restored.Suspended
}

// holdExpiry sets the hold, or reports that of an earlier rebuild.
func (r *run) holdExpiry(set bool) (err error) {
	var rules catalog.PrefixRules
	// Unreadable rules are left as they are, which also stops expiry.
	stored, exists := r.state[catalog.PrefixRulesKey]
	readable := !exists || json.Unmarshal(stored, &rules) == nil
	if r.report.ExpiryHeld = set || rules.Held(); set && readable {
		if rules == nil {
			rules = catalog.PrefixRules{}
		}
		rules[catalog.ExpiryHold] = 0
		r.state[catalog.PrefixRulesKey], err = json.Marshal(rules)
	}
	return err
}
