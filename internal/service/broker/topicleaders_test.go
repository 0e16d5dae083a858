package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/service/health"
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
		o := x.node(nil).WriterOptions(x.newest())
		o.Shards, o.Address, o.Config.MinFreeDisk = []segment.Shard{1}, "http://plain.invalid", 1
		plain := mustGet(localtier.Open(t.Context(), o))(t)
		if got := x.kafkaProblems(); len(got) != 0 {
			t.Errorf("without any listener: %v", got)
		}
		x.start(0)
		if got := x.kafkaProblems(); len(got) != 1 || !strings.Contains(got[0].What, "shard 1 at "+o.Address) {
			t.Errorf("with one listener: %v", got)
		}
		x.must(plain.Close(t.Context()))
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
			id := mustGet(endpointAt(x.advertise))(t).ID
			first, seen[id] = seen[id], x.advertise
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
	report := mustGet(x.command().Status(x.t.Context(), StatusQuery{}))(x.t)
	return slices.DeleteFunc(report.Problems, func(p health.Problem) bool { return !strings.Contains(p.Next, "--kafka") })
}
