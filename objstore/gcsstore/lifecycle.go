package gcsstore

import (
	"cmp"
	"strings"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// lifecycleRule has the conditions that can rule out live objects. Any other may match some of them.
type lifecycleRule struct {
	Action    struct{ Type string }
	Condition struct {
		Age                     uint32 // days
		IsLive                  *bool
		NumNewerVersions        int
		DaysSinceNoncurrentTime int
		NoncurrentTimeBefore    string
		MatchesPrefix           []string
		MatchesSuffix           []string
		MatchesStorageClass     []string
		CreatedBefore           string
		CustomTimeBefore        string
		DaysSinceCustomTime     *int
	}
}

// deletesLiveObjects ignores changes of storage class, because every class can be read directly.
func (r lifecycleRule) deletesLiveObjects() bool {
	c := r.Condition
	excludesLive := c.IsLive != nil && !*c.IsLive
	needsOldVersion := c.NumNewerVersions > 0 || c.DaysSinceNoncurrentTime > 0 || c.NoncurrentTimeBefore != ""
	return r.Action.Type == "Delete" && !excludesLive && !needsOldVersion
}

// addTo reports what the rule deletes in space.
func (r lifecycleRule) addTo(s *objstore.Settings, name string, space s3wire.Space) {
	if !r.deletesLiveObjects() {
		return
	}
	prefixes := r.Condition.MatchesPrefix
	if len(prefixes) == 0 {
		prefixes = []string{""}
	}
	for _, prefix := range prefixes {
		switch {
		case strings.HasPrefix(space.Full(""), prefix):
			r.addExpiry(s, name, "")
		case !strings.HasPrefix(prefix, space.Full("")):
		case isTemporary(space.Strip(prefix)) && r.Condition.Age > 0:
			r.addAbort(s, space.Strip(prefix))
		default:
			r.addExpiry(s, name, space.Strip(prefix))
		}
	}
}

func (r lifecycleRule) addExpiry(s *objstore.Settings, name, prefix string) {
	c := r.Condition
	needsCustomTime := c.CustomTimeBefore != "" || c.DaysSinceCustomTime != nil
	suffixes := c.MatchesSuffix
	if len(suffixes) == 0 {
		suffixes = []string{""}
	}
	for _, suffix := range suffixes {
		s.Expiry = append(s.Expiry, objstore.Expiration{Rule: name, Prefix: prefix, Suffix: suffix, Action: "expire", NeedsMark: needsCustomTime})
	}
}

// addAbort counts a rule for temporary objects if it covers all of them.
func (r lifecycleRule) addAbort(s *objstore.Settings, prefix string) {
	c := r.Condition
	isSelective := len(c.MatchesSuffix) > 0 || len(c.MatchesStorageClass) > 0 || c.CreatedBefore != ""
	if prefix != uploadsDir || isSelective {
		return
	}
	const century = 36500 // days; far more would overflow
	after := time.Duration(min(c.Age, century)) * day
	s.AbortsAfter = min(after, cmp.Or(s.AbortsAfter, after))
}
