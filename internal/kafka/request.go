package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

const (
	// decodeFactor bounds what kmsg allocates per byte of a request. It checks an array's length
	// against the remaining bytes, but a five-byte element with a tagged field still costs a map.
	decodeFactor = 128
	// maxElements limits the array elements and tagged fields of a request. Each is charged
	// elementBytes, which includes its part of the response.
	maxElements  = 1 << 16
	elementBytes = 512
)

// header starts every request.
type header struct {
	key           kmsg.Key
	version       int16
	correlationID int32
	clientID      string
}

// readRequests returns why it stopped. Only Produce requests overlap. Any other request runs after
// those before it, and the next one is read after its response, as in Kafka.
func (c *conn) readRequests() (err error) {
	for running := (<-chan struct{})(nil); err == nil; {
		// Waiting for input first notices a client that disconnects during a long request.
		if _, err := c.in.Peek(1); err != nil {
			return err
		}
		if running != nil {
			select {
			case <-running:
			case <-c.reading.Done():
			}
		}
		if err = c.reading.Err(); err == nil {
			running, err = c.readRequest()
		}
	}
	return err
}

// readRequest reads and queues one request. Unless that is a Produce, done is closed after its response.
func (c *conn) readRequest() (done <-chan struct{}, _ error) {
	size, key, err := c.readPrefix()
	if err != nil {
		return nil, err
	}
	if c.rehoming.closesBefore(key) {
		c.server.logRehoming()
		return nil, errRehome
	}
	if c.sasl.authenticated {
		c.account = c.session().Account()
		c.account.CountRequest()
	}
	if key == kmsg.Produce {
		c.awaitAppendQuota()
	}
	body, held, err := c.readBody(size, key)
	switch {
	case err != nil:
		held.release()
		return nil, err
	case key != kmsg.Produce && !c.drain.admit(key):
		held.release()
		return nil, nil
	case c.sasl.expectsBareToken():
		held.shrink(decodedBytes(size, 0))
		return c.queue(func() { defer held.release(); c.authenticateBare(body) }), nil
	case key == kmsg.Produce:
		defer c.server.buffers.put(body) // an enqueued batch keeps none of its bytes
		c.lastProduce = size
		return nil, c.enqueueProduce(body, held)
	}
	return c.dispatch(body, held)
}

// readPrefix refuses a request as soon as its size or its key rules it out. It leaves the key unread.
func (c *conn) readPrefix() (size int, key kmsg.Key, err error) {
	var prefix [4]byte
	if _, err := io.ReadFull(c.in, prefix[:]); err != nil {
		return 0, 0, err
	}
	size = int(int32(binary.BigEndian.Uint32(prefix[:])))
	limit := c.server.memory.maxProduceBytes
	if !c.sasl.authenticated {
		limit = maxAnonymousBytes
	}
	if c.sasl.expectsBareToken() && 0 < size && size <= limit {
		return size, kmsg.SASLAuthenticate, nil
	}
	if 2 <= size && size <= limit {
		start, err := c.in.Peek(2)
		if err != nil {
			return 0, 0, err
		}
		if key = kmsg.Key(binary.BigEndian.Uint16(start)); key == kmsg.SyncGroup {
			limit = min(limit, max(c.server.memory.maxRequestBytes, maxSyncBytes))
		} else if key == kmsg.Fetch {
			limit = min(limit, max(c.server.memory.maxRequestBytes, maxFetchBytes))
		} else if key == kmsg.IncrementalAlterConfigs || key == kmsg.CreateACLs || key == kmsg.DeleteACLs {
			limit = min(limit, alterFactor*c.server.memory.maxRequestBytes)
		} else if key != kmsg.Produce {
			limit = min(limit, c.server.memory.maxRequestBytes)
		}
	}
	if size < 2 || size > limit {
		return 0, 0, malformed("a request of %d bytes is outside the limit of %d; send smaller requests, and check that the client and the listener agree about TLS", size, limit)
	}
	return size, key, c.checkKey(key)
}

// readBody lets its buffer grow with the bytes that arrive, so that a client cannot take memory from
// others by announcing a request. Its last Produce counts as arrived, which saves a steady producer
// the copies. It waits for the whole request's memory once it has the body, or when there is no more
// for such buffers. The caller releases held, also after an error.
func (c *conn) readBody(size int, key kmsg.Key) (body []byte, held reservation, err error) {
	m := &c.server.memory
	arriving := reservation{by: c.account}
	defer arriving.release()
	for len(body) < size {
		n := min(size, 4*(len(body)+c.in.Buffered())+2*c.lastProduce)
		if !arriving.tryGrow(m.arriving, int64(n)) {
			break
		}
		if body, err = c.fill(body, n); err != nil {
			return nil, held, err
		}
	}
	switch decoded := int64(size) * decodeFactor; {
	case c.sasl.authenticated && key == kmsg.Produce:
		held, err = m.produce.reserve(c.reading, c.account, int64(size)+elementBytes)
	case size <= smallRequestBytes:
	case c.sasl.authenticated:
		// With half of the budget, a large request need not wait for every long Fetch to end.
		held, err = m.decoded.reserve(c.reading, c.account, min(decoded, m.decoded.size/2))
	default:
		held, err = m.anonymous.reserve(c.reading, c.account, decoded)
	}
	if err == nil && len(body) < size {
		body, err = c.fill(body, size)
	}
	return body, held, err
}

// fill returns a copy of body that is extended to n bytes from the connection.
func (c *conn) fill(body []byte, n int) ([]byte, error) {
	stall, deadline := c.server.opts.StallTimeout, time.Now().Add(relay.TransferTime(n))
	slow := time.AfterFunc(stall, func() { c.closeAfterResponses(errSending) })
	defer slow.Stop()
	for body = append(c.server.buffers.get(n), body...); len(body) < n; slow.Reset(min(stall, time.Until(deadline))) {
		read, err := c.in.Read(body[len(body):n])
		if body = body[:len(body)+read]; err != nil && len(body) < n {
			return nil, err
		}
	}
	return body, nil
}

func (c *conn) checkKey(key kmsg.Key) error {
	if _, ok := c.server.apis[key]; !ok {
		return malformed("request %s (key %d) is not supported", key.Name(), key)
	}
	return c.checkIdentity(key)
}

var errUnsupportedVersion = errors.New("unsupported version")

// readHeader returns an empty request of the header's kind, and leaves r at its body.
func (c *conn) readHeader(r *reader) (header, kmsg.Request, error) {
	h := header{key: kmsg.Key(r.int16()), version: r.int16(), correlationID: r.int32()}
	if r.failed {
		return h, nil, errors.New("truncated header")
	}
	c.server.stats.requests.add(h.key.Name())
	if a := c.server.apis[h.key]; h.version < a.minVersion || h.version > a.maxVersion {
		return h, nil, fmt.Errorf("%w; use %d to %d", errUnsupportedVersion, a.minVersion, a.maxVersion)
	}
	req := h.key.Request()
	req.SetVersion(h.version)
	h.clientID = string(r.nullable(int64(r.int16())))
	if req.IsFlexible() {
		r.skipTags()
	}
	if r.failed {
		return h, nil, errors.New("truncated header")
	}
	return h, req, nil
}

func (h header) malformed(err error) error {
	return malformed("request %s version %d: %w", h.key.Name(), h.version, err)
}

// dispatch decodes a request other than Produce, and queues its handler. It releases held after the response.
func (c *conn) dispatch(body []byte, held reservation) (done <-chan struct{}, err error) {
	defer func() {
		if done == nil { // also after a panic
			held.release()
		}
	}()
	r, elements := reader{rest: body}, 0
	h, req, err := c.readHeader(&r)
	if h.key == kmsg.ApiVersions && errors.Is(err, errUnsupportedVersion) {
		return c.queue(func() { defer held.release(); c.respond(h, c.server.unsupportedAPIVersions(), nil) }), nil
	}
	if err == nil && len(body) > c.server.memory.maxRequestBytes {
		elements, err = decodeLarge(req, r, held.bytes)
	} else if err == nil {
		elements, err = decode(req, r.rest)
	}
	if err != nil {
		return nil, h.malformed(err)
	}
	held.shrink(decodedBytes(len(body), elements))
	account, produces := c.account, c.produces
	return c.queue(func() {
		defer held.release()
		call := &call{session: c.session(), clientID: h.clientID, conn: c, account: account, held: reservation{by: account}}
		defer call.release()
		ctx, cancel := c.contextOf(req)
		defer cancel()
		if produces {
			var stop context.CancelFunc
			ctx, stop = c.server.yieldToBatches(ctx)
			defer stop()
		}
		resp := c.server.apis[h.key].handle(call, ctx, req)
		resp.SetVersion(h.version)
		c.respond(h, resp, call)
	}), nil
}

// outageGrace is how long another request may hold up a producer's batches during a catalog outage.
const outageGrace = 500 * time.Millisecond

// yieldToBatches applies that limit. Some clients, such as Sarama, fetch and commit on their producer's connection.
func (s *Server) yieldToBatches(ctx context.Context) (context.Context, context.CancelFunc) {
	began := time.Now()
	return topic.UntilOutage(ctx, func() bool { return time.Since(began) >= outageGrace && s.stack.Topics.InOutage() })
}

// contextOf ends a request that only waits as soon as the client disconnects or shutdown begins.
// Others finish, because a client may commit its offsets and close without reading the response.
func (c *conn) contextOf(req kmsg.Request) (context.Context, context.CancelFunc) {
	switch req := req.(type) {
	case *kmsg.FetchRequest, *kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest:
		return context.WithCancel(c.waiting)
	case *kmsg.ListOffsetsRequest:
		if req.Version >= 10 { // kmsg invents a timeout for the others
			return context.WithTimeout(c.open, requestTimeout(req.TimeoutMillis))
		}
	case kmsg.TimeoutRequest:
		return context.WithTimeout(c.open, requestTimeout(req.Timeout()))
	}
	return context.WithTimeout(c.open, defaultTimeout)
}

// decodedBytes is the memory that a request holds until its response is written.
func decodedBytes(size, elements int) int64 { return int64(2*size + elements*elementBytes) }

// decodeLarge is decode for the requests that may exceed the usual size, if their shape is cheap to decode.
func decodeLarge(req kmsg.Request, r reader, memory int64) (elements int, _ error) {
	switch req.(type) {
	case *kmsg.IncrementalAlterConfigsRequest, *kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest:
		return decodeLargeAlteration(req, r, memory)
	case *kmsg.FetchRequest:
		if !plainFetch(r, req.GetVersion()) {
			return 0, errors.New("it is too large to have tagged fields or topics without partitions")
		}
	default:
		if !fewAssignments(r, req.GetVersion()) {
			return 0, errors.New("it has more assignments than a group has members, or tagged fields")
		}
	}
	return decode(req, r.rest)
}

var errTruncated = errors.New("it is truncated, or has an invalid length")

func decode(req kmsg.Request, body []byte) (elements int, err error) {
	if req.ReadFrom(body) != nil { // its error calls every message a response
		return 0, errTruncated
	}
	if elements = countElements(reflect.ValueOf(req).Elem()); elements > maxElements {
		return 0, fmt.Errorf("it has %d array elements, and the limit is %d; split the request", elements, maxElements)
	}
	return elements, nil
}

// countElements counts the array elements and tagged fields of a decoded message.
func countElements(v reflect.Value) (n int) {
	switch v.Kind() {
	case reflect.Map:
		return v.Len()
	case reflect.Struct:
		for i := range v.NumField() {
			n += countElements(v.Field(i))
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return 0
		}
		for i := range v.Len() {
			n += 1 + countElements(v.Index(i))
		}
	default:
	}
	return n
}

// respond encodes and writes a response. of is nil unless a handler made it.
func (c *conn) respond(h header, resp kmsg.Response, of *call) {
	if of == nil {
		of = new(call)
	}
	switch {
	case survivesRevocation(h.key):
		defer c.drain.noteResponse()
	case c.sasl.revoked.Load():
		c.closeNow(errRevoked)
		return
	case c.drain.hasBegun():
		return
	}
	frame := binary.BigEndian.AppendUint32(slices.Grow(of.frame, 128)[:4], uint32(h.correlationID))
	if resp.IsFlexible() && h.key != kmsg.ApiVersions { // whose header never has tagged fields
		frame = append(frame, 0)
	}
	if frame = resp.AppendTo(frame); frame == nil {
		c.closeNow(&closeError{closedInternal, fmt.Errorf("a field of the %s response is too long for version %d", h.key.Name(), h.version)})
		return
	}
	parts, size := of.splices.into(frame, resp.IsFlexible())
	binary.BigEndian.PutUint32(frame, uint32(size-4))
	limit := relay.TransferTime(size)
	if h.key == kmsg.Produce { // the requests after it hold memory that other producers need
		limit = c.server.opts.StallTimeout
	}
	c.write(h.key, parts, limit)
}
