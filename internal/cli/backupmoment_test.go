package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

func TestVerifyNamesAMomentBeforeTheSnapshot(t *testing.T) {
	t.Parallel()
	began := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	for completeAsOf, want := range map[time.Time]string{
		began:                   "is complete.",
		began.Add(-time.Minute): "complete as of 2027-01-05T11:59:00.000Z",
	} {
		m := backup.Manifest{CompleteAsOf: completeAsOf}
		m.Began = began
		v := backup.Verification{Snapshot: m.Moment(), Report: &rebuild.Report{Verified: true}}
		if text := (verificationOutput{Verification: &v}).Text(); !strings.Contains(text, want) {
			t.Errorf("the output lacks %q:\n%s", want, text)
		}
	}
}
