package auditor

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestChainsOverlapOnlyWhenAdmitted(t *testing.T) {
	const chains = 5
	for _, c := range []struct {
		admits        bool
		backlog, want int64
	}{{false, 1, 1}, {true, 1, overlappingChains}, {true, moderateBacklog, 2}} {
		synctest.Test(t, func(t *testing.T) {
			var started, ended atomic.Int64
			resume := make(chan struct{})
			go func() {
				defer close(resume)
				synctest.Wait()
				if got := started.Load(); got != c.want {
					t.Errorf("%d chains run at once, want %d", got, c.want)
				}
			}()
			o := newOverlap()
			for range chains {
				o.start(t.Context(), c.backlog, func(admitNext func()) {
					started.Add(1)
					if c.admits {
						admitNext()
					}
					<-resume
					ended.Add(1)
				})
			}
			o.wait()
			if got := ended.Load(); got != chains {
				t.Errorf("%d of %d chains ended", got, chains)
			}
		})
	}
}
