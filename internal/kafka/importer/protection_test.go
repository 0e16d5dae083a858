package importer

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/strandline/strandline/internal/streams/streamops"
)

func TestAProtectedCopyFollowsOnlyItsSource(t *testing.T) {
	m, ctx := newMigration(t), t.Context()
	m.from.create("orders")
	stop := m.follow()
	m.await(CaughtUp, "", "")
	check(stop())
	m.to.configure("orders", kadm.AlterConfig{Name: streamops.ProtectionConfig, Value: new("true")})

	first := kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}}
	if err := must(m.to.Admin.DeleteRecords(ctx, first)).Error(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("DeleteRecords got %v", err)
	}
	check(must(m.from.Admin.DeleteRecords(ctx, first)).Error())
	check(Finish(ctx, m.options()))
	if start := must(m.to.Admin.ListStartOffsets(ctx, "orders"))["orders"][0].Offset; start != 1 {
		t.Errorf("the copy starts at %d, and its source at 1", start)
	}
	if _, err := m.to.Admin.DeleteTopic(ctx, "orders"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("DeleteTopics got %v", err)
	}
}
