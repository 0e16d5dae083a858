package kafkaclients

import (
	"bytes"
	wire "encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// lossyProxy forwards Kafka connections. In place of the response to a topic's first Produce
// request it closes the connection, so the client cannot know that the batch was stored.
type lossyProxy struct {
	topics sync.Map // from the name and the ID to an *atomic.Int32 that counts its Produce requests
}

// watch makes the proxy lose a response for the topic, and returns the count of its Produce requests.
func (p *lossyProxy) watch(topic string, id uuid) *atomic.Int32 {
	requests := new(atomic.Int32)
	p.topics.Store(topic, requests)
	p.topics.Store(string(id[:]), requests)
	return requests
}

func (p *lossyProxy) serve(t *testing.T, address, upstream string) {
	listener, err := net.Listen("tcp", address)
	must(t, err)
	t.Cleanup(func() { must(t, listener.Close()) })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.forward(client, upstream)
		}
	}()
}

// forward passes on one request and its response at a time. Every request here has a response.
func (p *lossyProxy) forward(client net.Conn, upstream string) {
	defer func() { _ = client.Close() }()
	server, err := net.Dial("tcp", upstream)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	for {
		var request bytes.Buffer
		if copyFrame(io.MultiWriter(&request, server), client) != nil {
			return
		}
		if p.loses(request.Bytes()) {
			_ = copyFrame(io.Discard, server)
			return
		}
		if copyFrame(client, server) != nil {
			return
		}
	}
}

func (p *lossyProxy) loses(request []byte) (first bool) {
	if isProduce := wire.BigEndian.Uint16(request[4:]) == 0; isProduce {
		for topic, requests := range p.topics.Range {
			if bytes.Contains(request, []byte(topic.(string))) {
				return requests.(*atomic.Int32).Add(1) == 1
			}
		}
	}
	return false
}

func copyFrame(to io.Writer, from io.Reader) error {
	var size [4]byte
	if _, err := io.ReadFull(from, size[:]); err != nil {
		return err
	}
	_, err := io.CopyN(to, io.MultiReader(bytes.NewReader(size[:]), from), 4+int64(wire.BigEndian.Uint32(size[:])))
	return err
}
