package kafka

import (
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAPIVersions(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	c.send(&kmsg.ApiVersionsRequest{Version: 5})
	if resp := receive[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{}); resp.ErrorCode != codeUnsupportedVersion || len(resp.ApiKeys) != len(table()) {
		t.Errorf("a newer version: %+v", resp)
	}
	resp := roundTrip[*kmsg.ApiVersionsResponse](c, &kmsg.ApiVersionsRequest{Version: 3})
	if produce := resp.ApiKeys[0]; resp.ErrorCode != codeNone || produce.ApiKey != 0 || produce.MinVersion != 0 {
		t.Errorf("%+v", resp)
	}
}

func TestMalformedRequests(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	sized := func(body string) []byte {
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
	}
	frames := map[string][]byte{
		"HTTP":            []byte("GET / HTTP/1.1\r\n\r\n"),
		"negative size":   []byte("\xff\xff\xff\xff"),
		"only a size":     []byte("\x7f\xff\xff\xff"),
		"empty":           sized(""),
		"large Produce":   []byte("\x7f\x00\x00\x00\x00\x00"),
		"large Metadata":  []byte("\x00\x20\x00\x00\x00\x03"),
		"short header":    sized("\x00\x03\x00"),
		"unknown key":     frameOf(&kmsg.WriteTxnMarkersRequest{}, 1),
		"newer version":   frameOf(&kmsg.MetadataRequest{Version: 14}, 1),
		"array length":    sized("\x00\x03\x00\x01\x00\x00\x00\x01\x00\x00\x7f\xff\xff\xff"),
		"many elements":   frameOf(&kmsg.DeleteTopicsRequest{TopicNames: make([]string, maxElements+1)}, 1),
		"empty topics":    frameOf(&kmsg.ProduceRequest{Version: 9, Topics: make([]kmsg.ProduceRequestTopic, 1000)}, 1),
		"produced length": sized("\x00\x00\x00\x03\x00\x00\x00\x01\x00\x00\xff\xff\x00\x01\x00\x00\x00\x00\x7f\xff\xff\xff"),
	}
	for name, frame := range frames {
		t.Run(name, func(t *testing.T) {
			c := s.dial(t)
			c.sendBytes(frame)
			c.wantClosed()
		})
	}
	if closed := s.Stats().Closed; closed[string(closedMalformed)] != int64(len(frames)) {
		t.Errorf("closed %v, want %d as malformed", closed, len(frames))
	}
}

// TestDecodeFactor checks the bound on kmsg with its most expensive inputs. It measures the whole
// process, so it is not parallel.
func TestDecodeFactor(t *testing.T) {
	tagged := &kmsg.FetchRequest{Version: 12, Topics: make([]kmsg.FetchRequestTopic, 20_000)}
	for i := range tagged.Topics {
		tagged.Topics[i].UnknownTags.Set(9, nil)
	}
	tags := &kmsg.ApiVersionsRequest{Version: 3}
	for i := range uint32(20_000) {
		tags.UnknownTags.Set(i, nil)
	}
	for _, req := range []kmsg.Request{tagged, tags, &kmsg.MetadataRequest{Version: 9, Topics: make([]kmsg.MetadataRequestTopic, 50_000)}} {
		body, into := req.AppendTo(nil), kmsg.RequestForKey(req.Key())
		into.SetVersion(req.GetVersion())
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		elements := must(decode(into, body))
		runtime.ReadMemStats(&after)
		allocated := int(after.TotalAlloc - before.TotalAlloc)
		t.Logf("%T: %d bytes allocated per byte", req, allocated/len(body))
		if allocated > len(body)*decodeFactor || allocated > elements*elementBytes {
			t.Errorf("%T: %d bytes with %d elements allocated %d bytes", req, len(body), elements, allocated)
		}
	}
}

func TestConnectionLimit(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{MaxConnections: 1}})
	c := s.dial(t)
	c.createTopic("t")
	s.dial(t).wantClosed()
	c.send(fetchOf("t", 0, time.Hour))
	must(0, c.Close())
	eventually(t, "the disconnect to end the fetch", func() bool { return s.Stats().Connections == 0 })
	s.dial(t).createTopic("t")
}

func TestIdleTimeout(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{Options: Options{IdleTimeout: 50 * time.Millisecond}})
	s.dial(t).wantClosed()
	if closed := s.Stats().Closed; closed[string(closedIdle)] != 1 {
		t.Errorf("closed %v, want one idle connection", closed)
	}
}

// FuzzRequest sends one request to a real writer. The server must respond or close, and not panic or leak.
func FuzzRequest(f *testing.F) {
	s := startServer(f, testOptions{})
	s.dial(f).createTopic("t")
	for _, a := range table() {
		for _, version := range []int16{a.minVersion, a.maxVersion} {
			req := a.key.Request()
			req.SetVersion(version)
			f.Add(frameOf(req, 1)[4:])
		}
	}
	for _, req := range []kmsg.Request{
		produceOf("t", 1, valueBatch("v")), fetchOf("t", 0, 0),
		&kmsg.ListOffsetsRequest{Version: 6, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "t", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)}}},
		&kmsg.CreateTopicsRequest{Version: 6, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 1, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: new("1000")}}}}},
		&kmsg.JoinGroupRequest{Version: 7, Group: "g", SessionTimeoutMillis: 6000, ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}},
		&kmsg.OffsetCommitRequest{Version: 8, Group: "h", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}},
		&kmsg.OffsetFetchRequest{Version: 7, Group: "h", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}},
	} {
		f.Add(frameOf(req, 1)[4:])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		c := s.dial(t)
		c.sendBytes(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...))
		must(0, c.Conn.(*net.TCPConn).CloseWrite()) //nolint:errcheck // dialled over TCP
		response, err := io.ReadAll(c)
		if err != nil || len(response) > 0 && int(binary.BigEndian.Uint32(response)) != len(response)-4 {
			t.Fatalf("read %d bytes that are not one response: %v", len(response), err)
		}
		if s.Stats().Closed[string(closedInternal)] > 0 {
			t.Fatal("the request caused an internal error")
		}
	})
}
