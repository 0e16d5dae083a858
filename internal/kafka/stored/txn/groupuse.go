package txn

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// MaxGroups is per transaction. Clients use one.
const MaxGroups = 16

// GroupUse is the last ended transaction of a producer's epoch that included a group. With it, the
// group's coordinator can tell whether offsets of that transaction may still be on their way.
type GroupUse struct {
	Group uint64 `json:"group"` // a hash of the name
	// Number is zero if the arrival of one request does not prove that all have arrived.
	Number Number    `json:"number,omitempty"`
	Ended  time.Time `json:"ended"`
}

// LastUse returns the zero value if there is none.
func (p Producer) LastUse(group []byte) GroupUse {
	hash := xxhash.Sum64(group)
	for _, use := range p.GroupUses {
		if use.Group == hash {
			return use
		}
	}
	return GroupUse{}
}

// noteGroupUses records the end of the open transaction.
func (p *Producer) noteGroupUses(outcome State, at time.Time) {
	uses := slices.Clone(p.GroupUses)
	for _, group := range p.Groups {
		use := GroupUse{xxhash.Sum64(group), p.Number, at}
		if outcome == CompleteAbort && p.GroupRepeated {
			use.Number = 0
		}
		uses = append(slices.DeleteFunc(uses, func(old GroupUse) bool { return old.Group == use.Group }), use)
	}
	p.GroupUses, p.GroupRepeated = uses[max(len(uses)-MaxGroups, 0):], false
}
