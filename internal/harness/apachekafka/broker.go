//go:build unix

package apachekafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/harness/child"
)

// Broker is a broker that is also a controller.
type Broker struct {
	*child.Process
	Address string
	Data    string   // has a directory for each partition
	Command []string // starts it again after it has ended

	format []string
}

// Format gives a broker that is not running an empty disk.
func (b *Broker) Format() error {
	if err := os.RemoveAll(b.Data); err != nil {
		return err
	}
	return Run(b.format...)
}

// Quorum describes the controllers of a cluster.
type Quorum struct {
	Size int
	// Proxy, if set, is called for each controller in turn, and returns the address that the others use for it.
	Proxy func(address string) string
}

// controllerAddress is where a controller listens, and where it is reached.
type controllerAddress struct{ listening, advertised string }

func (q Quorum) reserve() (controllerAddress, error) {
	address, err := child.ReserveAddress()
	if err != nil {
		return controllerAddress{}, err
	}
	c := controllerAddress{listening: address.String(), advertised: address.String()}
	if q.Proxy != nil {
		c.advertised = q.Proxy(c.listening)
	}
	return c, nil
}

// StartBroker starts a broker in the empty directory dir, with the JVM's options and further
// settings. Clients use the protocol in inter.broker.listener.name, by default PLAINTEXT.
func (j Java) StartBroker(ctx context.Context, dir string, options []string, settings map[string]string) (*Broker, error) {
	controller, err := Quorum{}.reserve()
	if err != nil {
		return nil, err
	}
	return j.start(ctx, dir, controller, options, settings)
}

// StartCluster is StartBroker for brokers that form one quorum. The caller kills those that it returns, also after an error.
func (j Java) StartCluster(ctx context.Context, dir string, q Quorum, options []string, settings map[string]string) (_ []*Broker, err error) {
	n := q.Size
	controllers, voters := make([]controllerAddress, n), make([]string, n)
	for i := range n {
		if controllers[i], err = q.reserve(); err != nil {
			return nil, err
		}
		voters[i] = fmt.Sprint(i+1, "@", controllers[i].advertised)
	}
	brokers := make([]*Broker, n)
	g, ctx := errgroup.WithContext(ctx) // none listens until a majority runs
	for i := range n {
		g.Go(func() error {
			own := map[string]string{"node.id": fmt.Sprint(i + 1), "controller.quorum.voters": strings.Join(voters, ",")}
			maps.Copy(own, settings)
			home, err := os.MkdirTemp(dir, "broker-*")
			if err == nil {
				brokers[i], err = j.start(ctx, home, controllers[i], options, own)
			}
			return err
		})
	}
	err = g.Wait()
	return slices.DeleteFunc(brokers, func(b *Broker) bool { return b == nil || b.Process == nil }), err
}

func (j Java) start(ctx context.Context, dir string, controller controllerAddress, options []string, settings map[string]string) (*Broker, error) {
	address, err := child.ReserveAddress()
	if err != nil {
		return nil, err
	}
	b := &Broker{Address: address.String(), Data: filepath.Join(dir, "data")}
	protocol := cmp.Or(settings["inter.broker.listener.name"], "PLAINTEXT")
	all := map[string]string{
		"process.roles": "broker,controller", "node.id": "1", "controller.quorum.voters": "1@" + controller.advertised, "log.dirs": b.Data,
		"listeners": fmt.Sprintf("%s://%s,CONTROLLER://%s", protocol, address, controller.listening), "controller.listener.names": "CONTROLLER",
		"listener.security.protocol.map": protocol + ":" + protocol + ",CONTROLLER:PLAINTEXT", "offsets.topic.replication.factor": "1",
		// A starved machine must not look like a failure.
		"broker.session.timeout.ms": "600000", "initial.broker.registration.timeout.ms": "600000",
	}
	if controller.advertised != controller.listening {
		all["advertised.listeners"] = fmt.Sprintf("%s://%s,CONTROLLER://%s", protocol, address, controller.advertised)
	}
	maps.Copy(all, settings)
	config, err := WriteProperties(dir, all)
	if err != nil {
		return nil, err
	}
	b.format = j.Command(QuickStart(), "kafka.tools.StorageTool", "format", "-c", config, "-t", "Y29tcGFyZWQtYnJva2VyMQ")
	b.Command = j.Command(options, "kafka.Kafka", config)
	if err := b.Format(); err != nil {
		return nil, err
	}
	b.Process, err = Serve(ctx, "Apache Kafka", filepath.Join(dir, "log"), b.Address, b.Command)
	return b, err
}

// Serve starts a command and waits until it listens at address. The caller kills it.
func Serve(ctx context.Context, name, log, address string, command []string) (*child.Process, error) {
	p, err := child.Launch(name, log, exec.Command(command[0], command[1:]...))
	if err != nil {
		return nil, err
	}
	err = child.Poll(ctx, 3*time.Minute, "start "+name, func() (bool, error) {
		if p.Ended() {
			return false, child.FatalError{Cause: &child.EndedError{Process: p}}
		}
		c, err := net.Dial("tcp", address)
		if err != nil {
			return false, err
		}
		return true, c.Close()
	})
	if err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return p, nil
}
