package groups

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/sitetest"
)

func TestOffsetsSavedAtShutdownSurviveARebuild(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		w := startWriter(x)
		w.create("t")
		x.Must(w.commit(outsider, "t", 5))
		x.Must(w.commit(outsider, "t", 6))
		w.SaveOffsets(t.Context())
		w.Stop()
		x.Rebuild(false)
		startWriter(x).wantOffset("t", 6)
	})
}
