package kafkaclients

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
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

const javaSecurity = "org.apache.kafka.common.security."

// passwordLogin does not use %q, because JAAS does not have Go's escapes for Unicode.
func passwordLogin(module, name, password string) string {
	return fmt.Sprintf(`%s required username="%s" password="%s"`, javaSecurity+module, name, password)
}

func plainLogin(password string) string {
	return passwordLogin("plain.PlainLoginModule", user, password)
}

func javaConnection(e endpoint) map[string]string {
	s := map[string]string{"bootstrap.servers": e.Address, "security.protocol": e.securityProtocol()}
	if e.CA != "" {
		s["ssl.truststore.type"], s["ssl.truststore.location"] = "PEM", e.CA
	}
	if e.Certificate != "" {
		s["ssl.keystore.type"], s["ssl.keystore.location"] = "PEM", e.Certificate
	}
	var login string
	switch e.Mechanism {
	case saslPlain:
		login = passwordLogin("plain.PlainLoginModule", e.User, e.Password)
	case scram256, scram512:
		login = passwordLogin("scram.ScramLoginModule", e.User, e.Password)
	case oauthBearer:
		login = fmt.Sprintf("%soauthbearer.OAuthBearerLoginModule required clientId=%q clientSecret=%q", javaSecurity, e.User, e.Password)
		s["sasl.login.callback.handler.class"] = javaSecurity + "oauthbearer.OAuthBearerLoginCallbackHandler"
		s["sasl.oauthbearer.token.endpoint.url"] = e.TokenURL
		s["sasl.login.refresh.window.factor"] = "0.5" // the default leaves a short token only milliseconds to be replaced
	default:
		return s
	}
	s["sasl.mechanism"], s["sasl.jaas.config"] = string(e.Mechanism), login+";"
	return s
}

func (j job) javaSettings() map[string]string {
	s := javaConnection(j.withDefaults())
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
	maps.Copy(s, j.clientSettings)
	return s
}

func (javaClient) run(ctx context.Context, operation string, j job, lines io.Reader, report func(record)) (err error) {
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
	if lines != nil {
		go func() {
			_, _ = io.Copy(c, lines) // the reply explains a failure
			_ = c.CloseWrite()
		}()
	}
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

func (c javaClient) produce(ctx context.Context, j job) error {
	return c.run(ctx, "produce", j, nil, nil)
}

func (c javaClient) stream(ctx context.Context, j job, lines io.Reader) error {
	return c.run(ctx, "stream", j, lines, nil)
}

func (c javaClient) createTopic(ctx context.Context, j job) error {
	return c.run(ctx, "create", j, nil, nil)
}

func (c javaClient) consume(ctx context.Context, j job, report func(record)) error {
	return c.run(ctx, "consume", j, nil, report)
}
