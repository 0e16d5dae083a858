package cli

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/node"
)

func TestLoggedTimeoutNamesTheHungDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		a := &app{streams: streams{err: &out}, logLevel: "info"}
		log, err := a.logger()
		if err != nil {
			t.Fatal(err)
		}
		var opening node.Opening
		a.opening.Store(&opening)
		defer opening.Node().Database().Reads.Begin(0).End(false)
		time.Sleep(10 * time.Second)
		log.Warn("a task failed", "error", context.DeadlineExceeded)
		if !strings.Contains(out.String(), "database is slow or unreachable") {
			t.Error(out.String())
		}
	})
}
