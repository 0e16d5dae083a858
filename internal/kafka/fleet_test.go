package kafka

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
)

// mirroredConfigs resets 33 configs of each topic, as MirrorMaker does.
func mirroredConfigs(version int16, topics int) *kmsg.IncrementalAlterConfigsRequest {
	var configs []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for i := range 33 {
		configs = append(configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: fmt.Sprint("config.of.the.source.", i), Op: kmsg.IncrementalAlterConfigOpDelete})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Version: version}
	for i := range topics {
		req.Resources = append(req.Resources, alteredResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: fmt.Sprint("t", i), Configs: configs})
	}
	return req
}

func TestConfigsOfManyTopicsInOneRequest(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{Memory: memlimit.NewPool(64 << 20)}})
	c := s.dial(t)
	c.createTopic("t1999")
	for version := range int16(2) {
		resp := roundTrip[*kmsg.IncrementalAlterConfigsResponse](c, mirroredConfigs(version, 2000))
		if last := resp.Resources[1999]; last.ErrorCode != codeNone {
			t.Errorf("version %d: %+v", version, last)
		}
	}
	tagged := mirroredConfigs(1, 2000)
	tagged.UnknownTags.Set(1, nil)
	dense := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: slices.Repeat([]alteredResource{{}}, 100_000)}
	for _, req := range []kmsg.Request{tagged, dense} {
		c := s.dial(t)
		c.sendBytes(frameOf(req, 1))
		c.wantClosed()
	}
}

func FuzzMeasureAlteration(f *testing.F) {
	f.Add(mirroredConfigs(0, 2).AppendTo(nil), false)
	f.Add(mirroredConfigs(1, 2).AppendTo(nil), true)
	f.Fuzz(func(t *testing.T, body []byte, flexible bool) {
		var req kmsg.IncrementalAlterConfigsRequest
		if flexible {
			req.Version = 1
		}
		measured, plain := measureAlteration(reader{rest: body}, flexible)
		if !plain {
			return
		}
		if decoded, _ := decode(&req, body); decoded >= (measured+1)*configsPerElement {
			t.Errorf("measured %d elements, and decoded %d", measured, decoded)
		}
	})
}

func TestConnectionsGrowWithTheMemoryLimit(t *testing.T) {
	for limit, want := range map[int64]int{0: 16_384, 3 << 30: 36_864} {
		s := NewServer(&stack.Stack{Broker: new(broker.Broker)}, Options{Memory: memlimit.NewPool(256 << 20), Heap: memlimit.Of(limit)})
		if s.opts.MaxConnections != want {
			t.Errorf("a limit of %d bytes allows %d connections, want %d", limit, s.opts.MaxConnections, want)
		}
	}
}

func TestRequestedRetention(t *testing.T) {
	for millis, want := range map[int64]time.Duration{-1: 0, 1000: time.Second, math.MaxInt64: time.Duration(math.MaxInt64).Truncate(time.Millisecond)} {
		if got := requestedRetention(&kmsg.OffsetCommitRequest{Version: 2, RetentionTimeMillis: millis}); got != want {
			t.Errorf("%d ms became %v, want %v", millis, got, want)
		}
	}
}
