package users

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/limittest"
)

func TestTimeLimitOfLoadingUsers(t *testing.T) {
	limittest.Limit{Usual: 10 * time.Second, Trips: 16, Requests: 4}.Check(t, func(t *testing.T, c *limittest.Case) bool {
		s := New(broker.Parts{Catalog: c.EmptyCatalog(t), Classes: c.Classes(t)}.New(broker.RoleWriter, broker.Options{}))
		c.Stall()
		_, err := s.load(t.Context())
		return err == nil
	})
}
