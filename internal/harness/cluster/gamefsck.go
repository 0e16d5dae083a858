//go:build unix

package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/strandline/strandline/internal/recovery/check"
)

// fsck judges the report, because the exit code is also 1 for objects that are waiting for their
// grace. A deployment under load always has some.
func (s *strandlinePlatform) fsck() {
	output, exit := s.operator(100*time.Second, "fsck", "--json")
	path := s.site.Dir("logs/fsck.json")
	s.must(os.WriteFile(path, []byte(output), 0o644))
	var r check.Report
	if err := json.Unmarshal([]byte(output), &r); err != nil || r.Verdict == "" {
		s.complain("fsck has no verdict: %v; see %s", errors.Join(exit, err), path)
		return
	}
	s.event("FSCK: %d objects, of which %d are pending deletion; see %s", r.Objects, r.PendingTotal, path)
	if problems := fsckProblems(&r); len(problems) > 0 {
		s.complain("fsck reports %q; see %s", problems, path)
	}
}

func fsckProblems(r *check.Report) (problems []string) {
	note := func(total int64, kind string) {
		if total > 0 {
			problems = append(problems, fmt.Sprint(total, " ", kind))
		}
	}
	note(r.DamageTotal, "damaged")
	note(r.RottenTotal, "corrupt")
	note(r.UnreadableTotal, "unreadable")
	note(r.GarbageTotal-r.PendingTotal, "leaked or unknown")
	note(r.OwedTotal, "unregistered")
	note(r.LostTotal, "marked lost")
	return problems
}
