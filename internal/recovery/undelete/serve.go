package undelete

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/kafka"
	"github.com/strandline/strandline/internal/kafka/kafkaclient"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/internal/server/stack"
	"github.com/strandline/strandline/localtier"
)

const (
	// snapshotAddress only appears in metadata and errors. It is never resolved.
	snapshotAddress = "snapshot.invalid:1"
	// listenerBytes sizes the Kafka server's buffers, which must fit the largest record.
	listenerBytes = 128 << 20
)

// serveHTTP returns a client that reads the snapshot.
func (x *index) serveHTTP(ctx context.Context) (*client.Client, error) {
	b, err := broker.New(x.Node, broker.RoleReader, broker.Options{Reads: memlimit.Current().Reader()})
	if err != nil {
		return nil, err
	}
	if err := b.Refresh(ctx); err != nil {
		return nil, err
	}
	// The client gets the same error, and its caller decides whether that is damage or a prune.
	log := slog.New(damageWatch{x.Logger.Handler(), func(error) {}})
	transport := httpapi.InProcess{Handler: httpapi.Handler(httpapi.Deps{Broker: b, Logger: log})}
	return client.New(client.Config{URL: "http://" + snapshotAddress, HTTP: &http.Client{Transport: transport}, Encoding: client.Identity})
}

// serveKafka serves the snapshot until the index is closed. Only a writer can lead partitions. The
// services' background work is not started, because it would apply retention.bytes during the copy.
func (x *index) serveKafka(ctx context.Context, onDamage func(error)) (kafkaclient.Connection, error) {
	b, err := x.openWriter(ctx)
	if err != nil {
		return kafkaclient.Connection{}, err
	}
	services := stack.New(b)
	if err := services.Topics.Enable(ctx, topics.Options{Advertise: snapshotAddress, NoAutoCreate: true}); err != nil {
		return kafkaclient.Connection{}, err
	}
	server := kafka.NewServer(services, kafka.Options{Logger: slog.New(damageWatch{x.Logger.Handler(), onDamage}), Memory: memlimit.NewPool(listenerBytes)})
	listener := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- server.Serve(serving, listener, 0) }()
	x.OnClose(func() error {
		stop()
		return errors.Join(<-done, services.Run(serving)) // with an ended context, Run only releases the open reads
	})
	return kafkaclient.Connection{Servers: []string{snapshotAddress}, Dial: listener.dial}, nil
}

func (x *index) openWriter(ctx context.Context) (*broker.Broker, error) {
	top, err := x.Bootstrap(ctx, 0)
	if err != nil {
		return nil, err
	}
	o := x.WriterOptions(top)
	o.Config.MinFreeDisk = -1 // it never stores a row
	w, err := localtier.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	x.OnClose(func() error { return w.Close(context.WithoutCancel(ctx)) })
	b, err := broker.New(x.Node, broker.RoleWriter, broker.Options{Reads: memlimit.Current().Reader()})
	if err != nil {
		return nil, err
	}
	b.Serve(broker.CheckedWriter{Writer: w, Node: x.Node, MinFreeDisk: -1}, top)
	return b, nil
}

// pipeListener accepts connections only from this process, so the snapshot needs no authentication.
type pipeListener struct {
	conns   chan net.Conn
	closed  chan struct{}
	closing sync.Once
}

func (l *pipeListener) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (*pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe", Name: snapshotAddress} }
