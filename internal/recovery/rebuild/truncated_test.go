package rebuild_test

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/recovery/rebuild"
)

func TestTruncatedRecordsAreReplaced(t *testing.T) {
	for _, keys := range []string{"meta/witness", "meta/strandline", "rw/00000001.00000000", "meta/witness meta/strandline topology/00000001"} {
		t.Run(keys, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("a")
				s.slot("b")
				rows := s.recovers().Rows // writes the head
				for key := range strings.FieldsSeq(keys) {
					s.put(key, s.get(key)[:30])
				}
				if plan := s.rebuild(func(o *rebuild.Options) { o.DryRun = true }); plan.Incomplete() || plan.Rows != rows {
					s.Errorf("the dry run finds %d of %d rows, and misses %+v", plan.Rows, rows, plan.Missing)
				}
				if report := s.recovers(); report.Rows != rows {
					s.Errorf("the rebuild finds %d of %d rows", report.Rows, rows)
				}
			})
		})
	}
}
