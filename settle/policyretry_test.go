package settle

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
)

func TestOnlyAFailureMakesAYoungSlotDue(t *testing.T) {
	for lastError, want := range map[string]string{"": IdleYoung, "deferred: teardown": IdleYoung, "timeout": ""} {
		w := &catalog.Window{Slots: []catalog.StandingSlot{{Marker: catalog.Marker{Attempts: 1, LastError: lastError}}}}
		if _, idle := plan(w, Config{SettleAge: time.Hour}.withDefaults(), catalog.Holder{}); idle != want {
			t.Errorf("after %q: got %q, want %q", lastError, idle, want)
		}
	}
}
