package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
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
func (c *conn) readRequests() error {
	var running <-chan struct{}
	for anonymous := !c.sasl.authenticated; ; {
		// Waiting for input first notices a client that disconnects during a long request.
		if err := c.awaitInput(anonymous, running); err != nil {
			return err
		}
		if running != nil {
			select {
			case <-running:
			case <-c.reading.Done():
			}
		}
		err := c.reading.Err()
		if err != nil {
			return err
		}
		anonymous = !c.sasl.authenticated
		if running, err = c.readRequest(); errors.Is(err, os.ErrDeadlineExceeded) {
			return &closeError{closedSlow, errors.New("the client did not finish its request in time")}
		} else if err != nil {
			return err
		}
	}
}

// awaitInput waits for the first byte of a request.
func (c *conn) awaitInput(anonymous bool, running <-chan struct{}) error {
	idle := c.server.opts.IdleTimeout
	deadline := time.Now().Add(idle)
	if anonymous {
		deadline = c.authEnd
	}
	for {
		c.setReadDeadline(deadline)
		_, err := c.in.Peek(1)
		if !errors.Is(err, os.ErrDeadlineExceeded) || c.reading.Err() != nil {
			return err
		}
		if anonymous && running != nil {
			<-running // it may have authenticated the client
		}
		if anonymous && !c.sasl.authenticated {
			return &closeError{closedAuth, errors.New("the client did not authenticate in time")}
		}
		if deadline = c.steps.lastActive().Add(idle); !deadline.After(time.Now()) {
			return &closeError{closedIdle, err}
		}
	}
}

// readRequest reads and queues one request. Unless that is a Produce, done is closed after its response.
func (c *conn) readRequest() (done <-chan struct{}, err error) {
	c.setReadDeadline(c.requestDeadline(0))
	start, err := c.in.Peek(6)
	if err != nil {
		return nil, err
	}
	size, key := int(int32(binary.BigEndian.Uint32(start))), kmsg.Key(binary.BigEndian.Uint16(start[4:]))
	body, held, err := c.readBody(size, key)
	if err != nil {
		return nil, err
	}
	if c.sasl.expectsBareToken() {
		defer held.release()
		return c.queue(func() { c.authenticateBare(body) }), nil
	}
	if key == kmsg.Produce {
		return nil, c.enqueueProduce(body, held)
	}
	defer held.release()
	return c.dispatch(body)
}

func (c *conn) requestDeadline(size int) time.Time {
	if !c.sasl.authenticated {
		return c.authEnd
	}
	return transferDeadline(size)
}

// readBody checks a request's size and reserves memory before it allocates any.
func (c *conn) readBody(size int, key kmsg.Key) (body []byte, held reservation, err error) {
	m := &c.server.memory
	from, limit, charge := m.bodies, m.maxRequestBytes, int64(size)
	switch {
	case !c.sasl.authenticated:
		from, limit = m.anonymous, maxAnonymousBytes
	case key == kmsg.Produce:
		from, limit, charge = m.produce, m.maxProduceBytes, charge+elementBytes
	}
	if size <= 0 || size > limit {
		return nil, held, malformed("a request of %d bytes is outside the limit of %d; send smaller requests, and check that the client and the listener agree about TLS", size, limit)
	}
	if err := c.checkKey(key); err != nil {
		return nil, held, err
	}
	if size > smallRequestBytes || from == m.produce {
		if held, err = from.reserve(c.reading, charge); err != nil {
			return nil, held, err
		}
	}
	c.setReadDeadline(c.requestDeadline(size))
	body = make([]byte, 4+size)
	if _, err := io.ReadFull(c.in, body); err != nil {
		held.release()
		return nil, held, err
	}
	return body[4:], held, nil
}

func (c *conn) checkKey(key kmsg.Key) error {
	if c.sasl.expectsBareToken() {
		return nil
	}
	if _, ok := c.server.apis[key]; !ok {
		return malformed("request %s (key %d) is not supported", key.Name(), key)
	}
	if !c.sasl.authenticated && key != kmsg.ApiVersions && key != kmsg.SASLHandshake && key != kmsg.SASLAuthenticate {
		return &closeError{closedAuth, fmt.Errorf("request %s needs authentication; use SASL/PLAIN with a token as the password", key.Name())}
	}
	return nil
}

var errUnsupportedVersion = errors.New("unsupported version")

// readHeader returns an empty request of the header's kind, and leaves r at its body.
func (c *conn) readHeader(r *reader) (header, kmsg.Request, error) {
	h := header{key: kmsg.Key(r.int16()), version: r.int16(), correlationID: r.int32()}
	if r.failed {
		return h, nil, errors.New("truncated header")
	}
	c.server.stats.countRequest(h.key)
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

// dispatch decodes a request other than Produce, and queues its handler.
func (c *conn) dispatch(body []byte) (done <-chan struct{}, err error) {
	r := reader{rest: body}
	h, req, err := c.readHeader(&r)
	if h.key == kmsg.ApiVersions && errors.Is(err, errUnsupportedVersion) {
		return c.queue(func() { c.respond(h, c.server.unsupportedAPIVersions()) }), nil
	} else if err != nil {
		return nil, h.malformed(err)
	}
	var held reservation
	if decoded := c.server.memory.decoded; len(body) > smallRequestBytes {
		// With half of the budget, a large request need not wait for every long Fetch to end.
		if held, err = decoded.reserve(c.reading, min(int64(len(body))*decodeFactor, decoded.size/2)); err != nil {
			return nil, err
		}
	}
	elements, err := decode(req, r.rest)
	if err != nil {
		held.release()
		return nil, h.malformed(err)
	}
	held.shrink(int64(2*len(body) + elements*elementBytes))
	return c.queue(func() {
		defer held.release()
		call := c.newCall(h.clientID)
		defer call.held.release()
		ctx, cancel := c.contextOf(h.key)
		defer cancel()
		resp := c.server.apis[h.key].handle(call, ctx, req)
		resp.SetVersion(h.version)
		c.respond(h, resp)
	}), nil
}

// contextOf ends a request that only waits as soon as the client disconnects or shutdown begins.
// Others finish, because a client may commit its offsets and close without reading the response.
func (c *conn) contextOf(key kmsg.Key) (context.Context, context.CancelFunc) {
	if key == kmsg.Fetch || key == kmsg.JoinGroup || key == kmsg.SyncGroup {
		return context.WithCancel(c.reading)
	}
	return context.WithTimeout(c.open, maxTimeout)
}

func (c *conn) queue(step func()) (done <-chan struct{}) {
	finished := make(chan struct{})
	c.steps.push(func() {
		defer close(finished)
		step()
	})
	return finished
}

func decode(req kmsg.Request, body []byte) (elements int, err error) {
	if err := req.ReadFrom(body); err != nil {
		return 0, err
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

func (c *conn) respond(h header, resp kmsg.Response) {
	frame := binary.BigEndian.AppendUint32(make([]byte, 4, 128), uint32(h.correlationID))
	if resp.IsFlexible() && h.key != kmsg.ApiVersions { // whose header never has tagged fields
		frame = append(frame, 0)
	}
	if frame = resp.AppendTo(frame); frame == nil {
		c.closeNow(&closeError{closedInternal, fmt.Errorf("a field of the %s response is too long for version %d", h.key.Name(), h.version)})
		return
	}
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	c.write(frame)
}
