//go:build unix

package main

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/child"
)

//go:embed KafkaBench.java
var javaSource []byte

type javaOperation string

const (
	opCreate   javaOperation = "create" // with the settings as the topic's configs
	opDelete   javaOperation = "delete"
	opSaturate javaOperation = "saturate" // sends for some seconds, and samples the MB/s of each fifth
	opFill     javaOperation = "fill"     // also waits for the pending records
	opDrain    javaOperation = "drain"    // fills the producer's buffer, and times its flush
	opConsume  javaOperation = "consume"
	opEcho     javaOperation = "echo"   // samples the milliseconds from send to receive
	opAcks     javaOperation = "acks"   // sends at a rate, and samples the milliseconds to each acknowledgement
	opFollow   javaOperation = "follow" // receives what the same job sends with opAcks, and samples the milliseconds from send to receive
	opFeed     javaOperation = "feed"   // sends random records of zoneRecordBytes at a rate, until opStop with the same address
	opStop     javaOperation = "stop"

	opConfigure  javaOperation = "configure"   // sets the topic's configs
	opCommit     javaOperation = "commit"      // samples the milliseconds to commit one acknowledged record per partition
	opEchoCommit javaOperation = "echo-commit" // samples the milliseconds from the start of a commit to receive
)

type javaJob struct {
	Operation  javaOperation     `json:"operation"`
	Address    string            `json:"address"`
	Topic      string            `json:"topic"`
	Partitions int               `json:"partitions"`
	Seconds    float64           `json:"seconds"`
	Rate       float64           `json:"rate"` // records per second; 0 is no limit
	Records    int64             `json:"records"`
	Settings   map[string]string `json:"settings"`

	CommitSeconds float64 `json:"commitSeconds"` // the interval between commits
	Remote        bool    `json:"remote"`        // the coordinator must not be the partition's leader
	Certificate   string  `json:"certificate"`   // a PEM file to trust, which turns TLS on
}

type javaResult struct {
	Records   int64
	Bytes     float64 // of the values, before compression
	WireBytes float64
	Seconds   float64
	Samples   []float64
	Failure   string
}

func (r javaResult) rate() float64 { return r.Bytes / 1e6 / r.Seconds }

// withJVMs runs work while Apache Kafka and the Java client are running.
func (b *kafkaBench) withJVMs(ctx context.Context, work func() error) (err error) {
	dir, err := tempDirOnDisk()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b.scratch = dir
	source := filepath.Join(dir, "KafkaBench.java")
	if err := os.WriteFile(source, javaSource, 0o600); err != nil {
		return err
	}
	java, err := apachekafka.Compile(dir, source)
	if err != nil {
		return err
	}
	if b.client, err = child.ReserveAddress(); err != nil {
		return err
	}
	client, err := apachekafka.Serve(ctx, "the Java client", filepath.Join(dir, "client.log"), b.client.String(),
		java.Command([]string{"-Xms2g", "-Xmx2g", "-XX:+UseParallelGC"}, "KafkaBench", fmt.Sprint(b.client.Port)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Kill()) }()
	b.jvm = java
	b.apache, err = java.StartBroker(ctx, dir, brokerOptions(), brokerSettings())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.apache.Kill()) }()
	return work()
}

// brokerOptions are the heap and collector of Kafka's start script.
func brokerOptions() []string { return []string{"-Xms1g", "-Xmx1g", "-XX:+UseG1GC"} }

// brokerSettings free the disk of deleted and expired records at once.
func brokerSettings() map[string]string {
	return map[string]string{
		"log.segment.delete.delay.ms": "100", "log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "10000",
		"transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
	}
}

// java runs a job on the trial's broker and topic.
func (t *trial) java(ctx context.Context, job javaJob) (r javaResult, err error) {
	job.Address, job.Topic, job.Partitions, job.Seconds = cmp.Or(job.Address, t.address), cmp.Or(job.Topic, t.topic), t.partitions, job.Seconds*t.scale
	job.Certificate = t.certificate
	if job.Settings == nil {
		job.Settings = map[string]string{}
	}
	c, err := net.DialTCP("tcp", nil, t.client)
	if err != nil {
		return r, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = c.Close() })
	if err = errors.Join(json.NewEncoder(c).Encode(job), json.NewDecoder(c).Decode(&r)); err == nil && r.Failure != "" {
		err = errors.New(r.Failure)
	}
	if err != nil {
		return r, fmt.Errorf("the Java client's %s of %s: %w", job.Operation, job.Topic, err)
	}
	return r, nil
}
