package erasure

import (
	"slices"
)

// maxOtherTargets is how many streams without rows of its own a receipt lists one by one.
const maxOtherTargets = 16

// Prefix identifies a prefix of stream names without storing it.
type Prefix struct {
	Bytes int `json:"bytes"`
	Tag   Tag `json:"tag"`
}

// Has reports whether a stream's name starts with the prefix.
func (p Prefix) Has(stream string) bool {
	return len(stream) >= p.Bytes && TagOf(stream[:p.Bytes]) == p.Tag
}

// Abbreviate keeps the size of the work independent of earlier erasures and deletes. If there are
// many targets besides its own, it replaces them with the prefixes that selected them, and the
// auditor lists them again. Release 0.7.0 would ignore those, so the caller checks the format level.
func (w *Work) Abbreviate(prefixes []string, isOwn func(Tag) bool) {
	listed := slices.DeleteFunc(slices.Clone(w.Targets), func(t Target) bool { return !t.Replaced && !isOwn(t.Stream) })
	if len(w.Targets)-len(listed) <= maxOtherTargets {
		return
	}
	w.omitsDeleted, w.Targets = w.coversDeleted(), listed
	for _, prefix := range prefixes {
		w.Prefixes = append(w.Prefixes, Prefix{len(prefix), TagOf(prefix)})
	}
}

// IsLong reports whether Abbreviate could shorten the work.
func (w *Work) IsLong() bool { return len(w.Targets) > maxOtherTargets }
