package cli

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

func TestRestoreSaysHowToPassMissingRows(t *testing.T) {
	for _, missing := range [][]rebuild.Missing{nil, {{Stream: "topics/orders/0"}}} {
		text := restoreOutput{Restored: &backup.Restored{Report: &rebuild.Report{Missing: missing}}}.Text()
		if strings.Contains(text, "groups reset") != (missing != nil) {
			t.Errorf("with %d missing ranges:\n%s", len(missing), text)
		}
	}
}
