package topics

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// With a larger ID, librdkafka reports a corrupt cluster ID, and confluent-kafka crashes on it.
func TestBrokerIDStartsWithZeroByte(t *testing.T) {
	t.Parallel()
	for i := range 100 {
		if at, ok := topic.EndpointAt(fmt.Sprintf("writer-%d:9092", i)); !ok || at.ID>>24 != 0 {
			t.Fatalf("writer %d has the ID %#x: %v", i, at.ID, ok)
		}
	}
}

func TestStatusNamesAWriterWithoutListener(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		o := x.Node(nil).WriterOptions(x.Newest())
		o.Shards, o.Address, o.Config.MinFreeDisk = []segment.Shard{1}, "http://plain.invalid", 1
		plain := sitetest.Must(localtier.Open(t.Context(), o))(t)
		if got := x.kafkaProblems(); len(got) != 0 {
			t.Errorf("without any listener: %v", got)
		}
		x.start(0)
		if got := x.kafkaProblems(); len(got) != 1 || !strings.Contains(got[0].What, "shard 1 at "+o.Address) {
			t.Errorf("with one listener: %v", got)
		}
		x.Must(plain.Close(t.Context()))
		x.start(1)
		if got := x.kafkaProblems(); len(got) != 0 {
			t.Errorf("with two listeners: %v", got)
		}
	})
}

func TestStatusNamesWritersWithOneBrokerID(t *testing.T) {
	inTopicSite(t, 3, func(t *testing.T, x *topicSite) {
		seen := map[int32]string{}
		var first string
		for i := 0; first == ""; i++ {
			x.advertise = fmt.Sprintf("writer-%d.invalid:9092", i)
			at, _ := topic.EndpointAt(x.advertise)
			first, seen[at.ID] = seen[at.ID], x.advertise
		}
		x.start(0, 1)
		if got := x.kafkaProblems(); len(got) != 0 {
			t.Errorf("with one writer: %v", got)
		}
		x.advertise = first
		x.start(2)
		if got := x.kafkaProblems(); len(got) != 1 || !strings.Contains(got[0].What, "http://writer-1.invalid and http://writer-2.invalid") {
			t.Errorf("with two: %v", got)
		}
	})
}

func (x *topicSite) kafkaProblems() []health.Problem {
	time.Sleep(time.Second)
	report := sitetest.Must(x.command().caller.Status(x.T.Context(), broker.StatusQuery{}))(x.T)
	return slices.DeleteFunc(report.Problems, func(p health.Problem) bool { return !strings.Contains(p.Next, "--kafka") })
}
