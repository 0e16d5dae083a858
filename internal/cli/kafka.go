package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/kafka"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server"
	"github.com/strandline/strandline/internal/server/memlimit"
)

// kafkaFlags configure the Kafka listener of up and writer.
type kafkaFlags struct {
	kafkaAddress
	external     kafkaAddress
	entry        kafkaEntryFlags
	prefix, zone string
	partitions   int32
	autoCreate   bool
	login        kafkaLoginFlags

	offsetsRetention time.Duration
}

// kafkaAddress is where one listener binds, and where its clients reach it.
type kafkaAddress struct{ listen, advertise string }

func (k *kafkaFlags) register(f *pflag.FlagSet) {
	f.StringVar(&k.listen, "kafka", "", "listen address for Kafka clients, such as 127.0.0.1:9092 (default: off)")
	f.StringVar(&k.advertise, "kafka-advertise", "", "HOST:PORT at which Kafka clients reach this writer (default: derived from --kafka)")
	f.StringVar(&k.external.listen, "kafka-external", "", "second listen address, for Kafka clients on another network (default: off)")
	f.StringVar(&k.external.advertise, "kafka-external-advertise", "", "HOST:PORT at which clients of --kafka-external reach this writer (default: derived from it)")
	k.entry.register(f)
	f.StringVar(&k.zone, "zone", "", "availability zone of this writer, which Kafka clients see as its rack (default: none)")
	f.StringVar(&k.prefix, "kafka-prefix", "", "prefix of the streams that store Kafka topics; cannot change after the first start with --kafka (default: "+string(topic.DefaultPrefix)+")")
	f.Int32Var(&k.partitions, "kafka-partitions", 1, "partitions of a Kafka topic that is created on first use")
	f.DurationVar(&k.offsetsRetention, "kafka-offsets-retention", groups.DefaultRetention, "delete a Kafka group and its offsets after this long without members or commits")
	f.BoolVar(&k.autoCreate, "kafka-auto-create", true, "create a Kafka topic when a client first uses it")
}

// validate reports every fault at once.
func (k *kafkaFlags) validate(listen *listenFlags) error {
	errs := append(k.check("--kafka", "writer-0:9092", listen), k.external.check("--kafka-external", "writer-0:9092", listen)...)
	errs = append(errs, k.login.validate(k.listen != "", &listen.access))
	if k.external.listen != "" && k.listen == "" {
		errs = append(errs, errors.New("--kafka-external is a second listener: add --kafka HOST:PORT, or use that instead"))
	}
	if len(k.zone) > 255 || strings.ContainsFunc(k.zone, func(r rune) bool { return r <= ' ' || r > '~' }) {
		errs = append(errs, fmt.Errorf("--zone %q: use up to 255 ASCII characters without spaces, such as us-east-1a", k.zone))
	}
	if k.prefix != "" {
		errs = append(errs, topic.Prefix(k.prefix).Check())
	}
	if k.partitions < 1 || k.partitions > topics.MaxPartitions {
		errs = append(errs, fmt.Errorf("--kafka-partitions %d: must be 1 to %d", k.partitions, topics.MaxPartitions))
	}
	if k.offsetsRetention < time.Hour {
		errs = append(errs, fmt.Errorf("--kafka-offsets-retention %v: must be at least 1h", k.offsetsRetention))
	}
	return errors.Join(errs...)
}

func (k *kafkaAddress) check(flag, example string, listen *listenFlags) (errs []error) {
	if k.listen != "" {
		if _, _, err := net.SplitHostPort(k.listen); err != nil {
			errs = append(errs, fmt.Errorf("%s %q: use HOST:PORT", flag, k.listen))
		} else if !listen.remote {
			errs = append(errs, listen.access.exposed(flag, k.listen))
		}
	}
	if k.advertise != "" && !reachable(k.advertise) {
		errs = append(errs, fmt.Errorf("%s-advertise %q: use a HOST:PORT that clients can connect to, such as %s", flag, k.advertise, example))
	}
	if k.advertise != "" && k.listen == "" {
		errs = append(errs, fmt.Errorf("%s-advertise has no effect without a listener: add %s HOST:PORT, or remove it", flag, flag))
	}
	return errs
}

// reachable reports whether an address has a specific host and port.
func reachable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	number, portErr := strconv.ParseUint(port, 10, 16)
	return err == nil && portErr == nil && number != 0 && host != "" && !net.ParseIP(host).IsUnspecified()
}

// advertised keeps the host as it was written, because certificates name it. The port is the listener's.
func (k *kafkaAddress) advertised(bound net.Addr) string {
	if k.advertise != "" {
		return k.advertise
	}
	host, _, _ := net.SplitHostPort(k.listen)
	_, port, _ := net.SplitHostPort(bound.String())
	return withHostName(net.JoinHostPort(host, port))
}

// newKafkaServer returns nil without --kafka.
func (s *service) newKafkaServer(httpAddress string) (_ *kafka.Server, err error) {
	if s.flags.kafka.listen == "" {
		return nil, nil
	}
	if s.relay, err = s.newRouter(httpAddress); err != nil {
		return nil, err
	}
	o := kafka.Options{Logger: s.log, Memory: s.bodies.Pool(), Heap: memlimit.Current(), Relay: s.relay}
	if tokens := s.around.access.tokens; tokens != nil {
		o.Tokens = tokens
		o.KeepSessions = s.flags.kafka.login.keepSessions
	}
	if files := s.around.access.tls; files != nil {
		o.TLS, o.Certificates = files.Kafka(), files
	}
	if err := errors.Join(s.enableCertificateLogins(&o), s.enableOAuthLogins(&o)); err != nil {
		return nil, err
	}
	return kafka.NewServer(s.stack, o), nil
}

// kafkaListener is an open port, and the server's method for it.
type kafkaListener struct {
	net.Listener
	serve func(context.Context, net.Listener, time.Duration) error
	// scheme names the port at startup. It is empty for the port of a shard.
	scheme string
}

// listenKafka opens the ports and registers this writer as a Kafka broker. The caller serves or
// closes them, also after an error.
func (s *service) listenKafka(ctx context.Context) (open []kafkaListener, _ error) {
	k := &s.flags.kafka
	var lc net.ListenConfig
	listener, err := lc.Listen(ctx, "tcp", k.listen)
	if err != nil {
		return nil, fmt.Errorf("serve Kafka: %w; use another --kafka", err)
	}
	open = append(open, kafkaListener{listener, s.kafka.Serve, "kafka"})
	o := topics.Options{Prefix: k.prefix, Zone: k.zone, Advertise: k.advertised(listener.Addr()), Partitions: k.partitions, NoAutoCreate: !k.autoCreate}
	if k.external.listen != "" {
		if listener, err = lc.Listen(ctx, "tcp", k.external.listen); err != nil {
			return open, fmt.Errorf("serve Kafka: %w; use another --kafka-external", err)
		}
		open, o.External = append(open, kafkaListener{listener, s.kafka.ServeExternal, "kafka"}), k.external.advertised(listener.Addr())
	}
	s.kafkaAddress, s.externalAddress = o.Advertise, o.External
	entry, err := s.listenEntry(ctx)
	if err != nil {
		return open, err
	}
	open = append(open, entry...)
	s.stack.Groups.SetRetention(k.offsetsRetention)
	if err := s.stack.Topics.Enable(ctx, o); err != nil {
		return open, fmt.Errorf("serve Kafka: %w", err)
	}
	return open, nil
}

// kafkaPart announces the listener, and returns the part of the service that serves it.
func (s *service) kafkaPart(listener kafkaListener) func(context.Context) error {
	if scheme := listener.scheme; scheme != "" {
		s.flags.listen.access.say(s.log, listener.Addr().String())
		if s.around.tls != nil {
			scheme += "+tls"
		}
		s.sayListening(scheme, listener.Addr())
	}
	return func(ctx context.Context) error {
		if err := listener.serve(ctx, listener, min(server.DrainTime, s.flags.listen.shutdown/2)); err != nil {
			return fmt.Errorf("serve Kafka: %w", err)
		}
		return nil
	}
}
