package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/broker"
	kafkarelay "github.com/strandline/strandline/internal/kafka/relay"
	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/internal/server/isolation"
)

const (
	defaultEntryShards = 32
	// maxEntryShards bounds the listeners, each of which takes a file descriptor.
	maxEntryShards = 1024
	// Longer relay windows would make clients time out.
	minRelayWindow, maxRelayWindow = 10 * time.Millisecond, time.Second
)

// kafkaEntryFlags configure the ports through which clients reach every writer.
type kafkaEntryFlags struct {
	kafkaAddress
	shards int
	window time.Duration
}

func (e *kafkaEntryFlags) register(f *pflag.FlagSet) {
	f.StringVar(&e.listen, "kafka-entry", "", "listen address for Kafka clients that reach all writers by one name; the next ports serve one shard each (default: off)")
	f.StringVar(&e.advertise, "kafka-entry-advertise", "", "NAME:PORT at which clients reach the --kafka-entry of any writer (default: derived from it)")
	f.IntVar(&e.shards, "kafka-entry-shards", defaultEntryShards, "number of ports after that of --kafka-entry; must be at least the shard count")
	f.DurationVar(&e.window, "kafka-relay-window", 0, "send large --kafka-entry messages between zones through the bucket, collecting them for this long, such as 100ms (default: off)")
}

// validateEntry reports every fault at once.
func (o *ownerFlags) validateEntry() error {
	e := &o.kafka.entry
	errs := e.check("--kafka-entry", "kafka.example.com:9500", &o.listen)
	errs = append(errs, e.checkWindow(o.kafka.zone)...)
	if e.shards < 1 || e.shards > maxEntryShards {
		errs = append(errs, fmt.Errorf("--kafka-entry-shards %d: must be 1 to %d", e.shards, maxEntryShards))
	}
	if e.listen == "" {
		if e.shards != defaultEntryShards {
			errs = append(errs, errors.New("--kafka-entry-shards needs --kafka-entry: add --kafka-entry HOST:PORT"))
		}
		return errors.Join(errs...)
	}
	if o.kafka.listen == "" {
		errs = append(errs, errors.New("--kafka-entry needs --kafka: add --kafka HOST:PORT"))
	}
	for _, p := range []port{{"--kafka-entry", e.listen}, {"--kafka-entry-advertise", e.advertise}} {
		if _, first := splitPort(p.address); first > math.MaxUint16-e.shards {
			errs = append(errs, fmt.Errorf("%s %s: the %d ports after it would pass 65535; use a lower port, or lower --kafka-entry-shards", p.flag, p.address, e.shards))
		}
	}
	for _, p := range o.singlePorts() {
		if e.covers(p.address) {
			errs = append(errs, fmt.Errorf("%s %s overlaps --kafka-entry %s and the %d ports after it; move one of them, or lower --kafka-entry-shards", p.flag, p.address, e.listen, e.shards))
		}
	}
	return errors.Join(errs...)
}

func (e *kafkaEntryFlags) checkWindow(zone string) (errs []error) {
	if e.window == 0 {
		return nil
	}
	if e.window < minRelayWindow || e.window > maxRelayWindow {
		errs = append(errs, fmt.Errorf("--kafka-relay-window %v: must be %v to %v, or 0 for off", e.window, minRelayWindow, maxRelayWindow))
	}
	if e.listen == "" {
		errs = append(errs, errors.New("--kafka-relay-window needs --kafka-entry: add --kafka-entry HOST:PORT"))
	}
	if zone == "" {
		errs = append(errs, errors.New("--kafka-relay-window needs --zone: add this writer's availability zone"))
	}
	return errs
}

// splitPort returns port 0 unless the address has a numeric one.
func splitPort(address string) (host string, port int) {
	host, text, _ := net.SplitHostPort(address)
	port, _ = strconv.Atoi(text)
	return host, port
}

// covers reports whether an address certainly collides with the entry's ports.
func (e *kafkaEntryFlags) covers(address string) bool {
	wildcard := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	entryHost, first := splitPort(e.listen)
	host, port := splitPort(address)
	sameHost := host == entryHost || wildcard(host) || wildcard(entryHost)
	return sameHost && first != 0 && first <= port && port <= first+e.shards
}

func (e *kafkaEntryFlags) ports() []port {
	ports := []port{{"--kafka-entry", e.listen}}
	if host, first := splitPort(e.listen); first != 0 {
		for shard := range e.shards {
			ports = append(ports, port{"--kafka-entry", net.JoinHostPort(host, strconv.Itoa(first+1+shard))})
		}
	}
	return ports
}

// relayDeployment also knows the writers from heartbeats. A broker that owns every shard looks up
// no others, so it could not recognise them during a catalog outage.
type relayDeployment struct {
	*broker.Broker
	heartbeats *isolation.Monitor
}

func (d relayDeployment) IsWriter(ctx context.Context, address string) bool {
	return d.heartbeats.HasPeer(address) || d.Broker.IsWriter(ctx, address)
}

var errPlainHop = errors.New("clients' passwords would reach the owner without TLS; set --tls-cert on every writer, or --allow-plain-token on a trusted network")

// newRouter takes the address of the HTTP listener.
func (s *service) newRouter(address string) (*kafkarelay.Router, error) {
	own, err := s.flags.otlp.caller.open()
	if err != nil {
		return nil, err
	}
	store, err := relayobject.Store(s.tier.Classes) // these stores never read from the object cache
	if err != nil {
		return nil, err
	}
	k := &s.flags.kafka
	o := kafkarelay.RouterOptions{
		Deployment: relayDeployment{s.broker, s.isolation}, DeploymentID: s.broker.Deployment().String(),
		Links:  kafkarelay.NewLinks(kafkarelay.LinkOptions{Zone: k.zone, Memory: s.bodies.Pool(), Logger: s.log, Window: k.entry.window, Bucket: store.CountedDriver()}),
		Logger: s.log, Address: s.advertised(address), Zone: k.zone, LastArrival: s.broker.LastArrival, Secure: s.around.tls != nil,
		// The owner checks each client by its own rules, so this writer's certificate lends them no rights.
		Dial: (&net.Dialer{Timeout: peerDialTime}).DialContext, TLS: own.tls, Transport: greetingTransport(own),
	}
	if k.entry.listen != "" {
		o.Ports = k.entry.shards
	}
	if s.around.access.tokens != nil && !own.plain {
		o.CheckPlain = requireLoopback
	}
	return kafkarelay.NewRouter(o), nil
}

func requireLoopback(host string) error {
	if !loopback(host) {
		return errPlainHop
	}
	return nil
}

// listenEntry opens the entry's ports, in order.
func (s *service) listenEntry(ctx context.Context) (open []kafkaListener, _ error) {
	e := &s.flags.kafka.entry
	if e.listen == "" {
		return nil, nil
	}
	ports, err := kafkarelay.Listen(ctx, e.listen, e.shards)
	if err != nil {
		return nil, fmt.Errorf("serve Kafka: %w; use a --kafka-entry with %d free ports after it", err, e.shards)
	}
	s.entryAddress = e.advertised(ports[0].Addr())
	host, first := splitPort(s.entryAddress)
	if files := s.around.access.tls; files != nil {
		warnOfUncertifiedEntry(s.log, files.Kafka(), host)
	}
	for i, l := range ports {
		view := kafkarelay.View{Host: host, Port: int32(first), Shards: e.shards, Shard: kafkarelay.Bootstrap + i}
		open = append(open, kafkaListener{Listener: l, serve: func(ctx context.Context, l net.Listener, drain time.Duration) error {
			return s.kafka.ServeEntry(ctx, l, drain, view)
		}})
	}
	open[0].scheme = "kafka-entry"
	return open, nil
}

// warnOfUncertifiedEntry only warns, because certificates are reloaded and clients may skip the check.
func warnOfUncertifiedEntry(log *slog.Logger, config *tls.Config, name string) {
	cert, err := config.GetCertificate(new(tls.ClientHelloInfo))
	if err != nil || cert.Leaf == nil {
		return
	}
	if err := cert.Leaf.VerifyHostname(name); err != nil {
		log.Warn("--tls-cert is not valid for the Kafka entry's name, so clients that verify it cannot connect; add the name to the certificate, or correct --kafka-entry-advertise", "name", name, "error", err)
	}
}

// warnOfShardsWithoutPort runs at the start of each epoch.
func (s *service) warnOfShardsWithoutPort(shards uint32) {
	if e := &s.flags.kafka.entry; e.listen != "" && int(shards) > e.shards {
		s.log.Warn("clients of --kafka-entry cannot use the shards beyond its ports; raise --kafka-entry-shards on every writer", "shards", shards, "ports", e.shards)
	}
}
