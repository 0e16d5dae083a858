package undelete

import (
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/recovery/backup"
)

func TestTrimmedCopyIsNotAlreadyRestored(t *testing.T) {
	s := newSlowSite(t)
	s.createTopic("orders", 2)
	for _, value := range []string{"a", "b", "c"} {
		s.produce(s.kafka(), "orders", 0, value)
	}
	trim := func(before int64) { check(must(s.admin.DeleteRecords(s.ctx, offsetAt("orders", 0, before))).Error()) }
	trim(1)
	s.snapshot()
	must(s.admin.DeleteTopic(s.ctx, "orders"))
	o := s.options("orders", "")
	for _, again := range []bool{false, true} {
		if got := must(Topic(s.ctx, s.conn, s.http, o)); got.AlreadyRestored != again {
			t.Fatalf("got %+v", got)
		}
	}
	if rows := must(o.Backup.Verify(s.ctx, s.snapshot(), backup.VerifyOptions{})).Rows; rows != 2 {
		t.Errorf("a snapshot of the copy has %d rows, want 2", rows)
	}
	for _, before := range []int64{2, 3 + topic.LossGap} {
		trim(before)
		_, err := Topic(s.ctx, s.conn, s.http, o)
		s.wantError(err, ErrTargetInUse, "partition 0")
	}
}
