package kafkaclients

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
)

// javaClient sends an operation and a job to drivers/Driver.java, a line each. The reply has the
// consumed records, and then a Failure that is empty after success.
type javaClient struct{}

// javaDriver is nil until a test needs it.
var javaDriver *child.Process

var javaDriverAddress = sync.OnceValues(func() (*net.TCPAddr, error) {
	address, err := child.ReserveAddress()
	if err != nil {
		return nil, err
	}
	j, err := compileJava()
	if err != nil {
		return nil, err
	}
	javaDriver, err = apachekafka.Serve(context.Background(), "the Java client", filepath.Join(filepath.Dir(binary), "java.log"), address.String(),
		j.Command(apachekafka.QuickStart(), "Driver", fmt.Sprint(address.Port)))
	return address, err
})

func plainLogin(password string) string {
	return fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q", user, password)
}

func (j job) javaSettings() map[string]string {
	s := map[string]string{"bootstrap.servers": j.Address}
	if j.Password != "" {
		s["security.protocol"] = "SASL_PLAINTEXT"
		s["sasl.mechanism"], s["sasl.jaas.config"] = "PLAIN", plainLogin(j.Password)+";"
	}
	if j.CA != "" {
		s["security.protocol"], s["ssl.truststore.type"], s["ssl.truststore.location"] = "SASL_SSL", "PEM", j.CA
	}
	if j.Group != "" {
		s["group.id"], s["auto.offset.reset"], s["group.protocol"] = j.Group, "earliest", cmp.Or(j.GroupProtocol, "classic")
	}
	if j.ClientID != "" {
		s["client.id"] = j.ClientID
	}
	if j.Rack != "" {
		s["client.rack"], s["partitioner.class"] = j.Rack, "ZonePartitioner"
	}
	if j.Codec != "" {
		s["compression.type"] = string(j.Codec)
	}
	if j.TransactionalID != "" {
		s["transactional.id"] = j.TransactionalID
	}
	if j.ReadCommitted {
		s["isolation.level"] = "read_committed"
	}
	return s
}

func (javaClient) run(ctx context.Context, operation string, j job, report func(record)) (err error) {
	input, err := json.Marshal(struct {
		job
		Settings map[string]string
	}{j, j.javaSettings()})
	if err != nil {
		return err
	}
	address, err := javaDriverAddress()
	if err != nil {
		return err
	}
	c, err := net.DialTCP("tcp", nil, address)
	if err != nil {
		return err
	}
	defer closeInto(&err, c)
	if _, err := fmt.Fprintf(c, "%s\n%s\n", operation, input); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _, _ = c.CloseWrite(), c.SetDeadline(time.Now().Add(patience)) })()
	for decoder := json.NewDecoder(c); ; {
		var line struct {
			record
			Failure *string
		}
		switch err := decoder.Decode(&line); {
		case err != nil:
			return fmt.Errorf("%w\n%s", err, javaDriver.Said())
		case line.Failure == nil:
			report(line.record)
		case *line.Failure != "":
			return errors.New(*line.Failure)
		default:
			return nil
		}
	}
}

func (c javaClient) produce(ctx context.Context, j job) error { return c.run(ctx, "produce", j, nil) }

func (c javaClient) createTopic(ctx context.Context, j job) error {
	return c.run(ctx, "create", j, nil)
}

func (c javaClient) consume(ctx context.Context, j job, report func(record)) error {
	return c.run(ctx, "consume", j, report)
}
