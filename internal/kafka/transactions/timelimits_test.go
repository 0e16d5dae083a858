package transactions

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/limittest"
	"github.com/strandline/strandline/internal/harness/sitetest"
)

func TestTimeLimitOfATransactionsWrite(t *testing.T) {
	sitetest.CheckLimit(t, 1, limittest.Limit{Usual: 15 * time.Second, Trips: 16}, func(x *sitetest.Site, c *limittest.Case) bool {
		x.EnableMirror()
		w := (&world{Site: x}).start()
		w.createTopic("t", 100)
		p := w.init("a")
		w.begin(p)
		c.Stall()
		return w.commit(p) == nil
	})
}
