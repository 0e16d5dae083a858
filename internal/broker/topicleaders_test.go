package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/health"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// With a larger ID, librdkafka reports a corrupt cluster ID, and confluent-kafka crashes on it.
func TestBrokerIDStartsWithZeroByte(t *testing.T) {
	t.Parallel()
	for i := range 100 {
		if at, err := endpointAt(fmt.Sprintf("writer-%d:9092", i)); err != nil || at.ID>>24 != 0 {
			t.Fatalf("writer %d has the ID %#x: %v", i, at.ID, err)
		}
	}
}

func TestStatusNamesAWriterWithoutListener(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		problems := func() []health.Problem {
			time.Sleep(time.Second)
			report := mustGet(x.command().Status(t.Context(), StatusQuery{}))(t)
			return slices.DeleteFunc(report.Problems, func(p health.Problem) bool { return !strings.Contains(p.Next, "--kafka") })
		}
		o := x.node(nil).WriterOptions(x.newest())
		o.Shards, o.Address, o.Config.MinFreeDisk = []segment.Shard{1}, "http://plain.invalid", 1
		plain := mustGet(localtier.Open(t.Context(), o))(t)
		if got := problems(); len(got) != 0 {
			t.Errorf("without any listener: %v", got)
		}
		x.start(0)
		if got := problems(); len(got) != 1 || !strings.Contains(got[0].What, "shard 1 at "+o.Address) {
			t.Errorf("with one listener: %v", got)
		}
		x.must(plain.Close(t.Context()))
		x.start(1)
		if got := problems(); len(got) != 0 {
			t.Errorf("with two listeners: %v", got)
		}
	})
}
