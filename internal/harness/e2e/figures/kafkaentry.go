//go:build unix

package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"

	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/cluster"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// entryKind is how a workload's writers relay connections.
type entryKind int

const (
	noEntry entryKind = iota
	plainEntry
	tlsEntry
	countedEntry // the writers reach each other through proxies that count bytes
)

// zone is a writer with an entry.
type zone struct {
	*server
	direct, entry string
	peers         *cluster.Gate // only with countedEntry
}

func (t *trial) startZone(ctx context.Context, flags ...string) (_ *server, err error) {
	entry, err := child.ReserveRange(1 + t.site.shards)
	if err != nil {
		return nil, err
	}
	z := &zone{direct: flags[slices.Index(flags, "--kafka")+1], entry: entry.String()}
	flags = append(flags, "--zone", fmt.Sprint("zone-", len(t.zones)), "--kafka-entry", z.entry, "--kafka-entry-shards", fmt.Sprint(t.site.shards))
	t.zones = append(t.zones, z)
	if t.setup == relayedS3 {
		flags = append(flags, "--kafka-relay-window", cmp.Or(t.workload.window, relayWindow).String())
	}
	if t.certificate != "" {
		flags = append(flags, "--tls-cert", t.certificate, "--tls-key", t.certificate+".key", "--ca", t.certificate)
	}
	if t.workload.entry == countedEntry {
		address, err := child.ReserveAddress()
		if err != nil {
			return nil, err
		}
		if z.peers, err = cluster.OpenGate(address.String()); err != nil {
			return nil, err
		}
		flags = append(flags, "--http", address.String(), "--advertise", "http://"+z.peers.Address())
	}
	z.server, err = t.site.writer(ctx, flags...)
	return z.server, err
}

func (t *trial) closeZones() (err error) {
	for _, z := range t.zones {
		if z.peers != nil {
			err = errors.Join(err, z.peers.Close())
		}
	}
	return err
}

// advertised is the server's address in the catalog.
func (s *server) advertised() string {
	if i := slices.Index(s.cmd.Args, "--advertise"); i >= 0 {
		return s.cmd.Args[i+1]
	}
	return s.url
}

// useTLS gives the writers and their clients httptest's self-signed certificate for loopback.
func (t *trial) useTLS() error {
	source := httptest.NewTLSServer(nil)
	defer source.Close()
	t.site.http, t.certificate = source.Client(), filepath.Join(t.site.dir, "writer.pem")
	key, err := x509.MarshalPKCS8PrivateKey(source.TLS.Certificates[0].PrivateKey)
	return errors.Join(err,
		os.WriteFile(t.certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw}), 0o600),
		os.WriteFile(t.certificate+".key", pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), 0o600))
}

func (t *trial) shardOf(name string, partition int) segment.Shard {
	return segment.ShardOf(topic.DefaultPrefix.Stream(name, int32(partition)), uint32(t.site.shards))
}

// nextTopicOnFirstShard returns a new name whose partitions are all in shard 0.
func (t *trial) nextTopicOnFirstShard() string {
	for {
		t.topics++
		name, p := fmt.Sprint("first-shard-", t.topics), 0
		for p < t.partitions && t.shardOf(name, p) == 0 {
			p++
		}
		if p == t.partitions {
			return name
		}
	}
}

// firstShardOwner returns an index into t.zones.
func (t *trial) firstShardOwner(ctx context.Context) (int, error) {
	cat, err := postgres.Open(ctx, postgres.Options{DSN: t.site.catalog})
	if err != nil {
		return 0, err
	}
	chains, err := cat.Chains(ctx)
	if err := errors.Join(err, cat.Close()); err != nil {
		return 0, err
	}
	for _, c := range chains {
		if i := slices.IndexFunc(t.zones, func(z *zone) bool { return z.advertised() == c.Address }); c.Shard == 0 && i >= 0 {
			return i, nil
		}
	}
	return 0, errors.New("no writer owns shard 0")
}

// route is how a client reaches a shard's owner.
type route string

const (
	directRoute  route = "direct"
	relayedRoute route = "relayed" // through another writer's entry
)

// onRoute runs work with a new topic, all of whose records take one route.
func (t *trial) onRoute(ctx context.Context, r route, partitions int, work func(*trial) error) error {
	owner, err := t.firstShardOwner(ctx)
	if err != nil {
		return err
	}
	sub := *t
	if sub.partitions, sub.address = partitions, t.zones[owner].direct; r == relayedRoute {
		sub.address = t.zones[(owner+1)%len(t.zones)].entry
	}
	sub.topic, sub.server = sub.nextTopicOnFirstShard(), t.zones[owner].server
	if _, err := sub.java(ctx, javaJob{Operation: opCreate}); err != nil {
		return err
	}
	if err := work(&sub); err != nil {
		return err
	}
	if now, err := t.firstShardOwner(ctx); err != nil || now == owner {
		return err
	}
	return errors.New("shard 0 moved during the measurement; run it again")
}
