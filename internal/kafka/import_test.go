package kafka

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/importwire"
)

const testSource = "source-cluster/source-topic"

func startImport(t *testing.T, partitions int32) (*testServer, *testClient) {
	s := startServer(t, testOptions{})
	c := s.dial(t)
	created := c.createAll(kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: partitions, Configs: []kmsg.CreateTopicsRequestTopicConfig{
		{Name: importwire.Config, Value: new("copying " + testSource)}, {Name: "max.message.bytes", Value: new("200")},
	}})
	wantGroupCode(t, "creation", created[0].ErrorCode, codeNone)
	return s, c
}

func spanOf(from, to int64, batches ...[]byte) *kmsg.ProduceRequest {
	req := produceOf("orders", -1, slices.Concat(batches...))
	req.Topics[0].Partitions[0].UnknownTags.Set(importwire.Tag, importwire.Span{Source: testSource, From: from, To: to}.Encode())
	return req
}

func TestImportFromStartToFinish(t *testing.T) {
	t.Parallel()
	s, c := startImport(t, 1)
	packed := storedBatch(func(b *kmsg.RecordBatch) { compressors()["snappy"](b); b.Attributes |= transactionalBit }, 0, 0, 1)
	span := spanOf(0, 20, packed, storedBatch(nil, 5, 1, 4))
	c.succeed(span)
	c.wantOnlyCode("a repeated span", span, codeOutOfOrderSequenceNumber)
	c.succeed(spanOf(20, 20))
	if got := c.fetch(fetchOf("orders", 0, patience)); got.HighWatermark != 20 || !bytes.Contains(got.RecordBatches, packed[batchHeaderBytes:]) {
		t.Errorf("the end is %d, or the compressed batch has changed (code %d)", got.HighWatermark, got.ErrorCode)
	}
	commit := &kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 6}}},
	}}
	commit.Topics[0].UnknownTags.Set(importwire.Tag, []byte(testSource))
	c.succeed(commit)

	producer := must(kgo.NewClient(kgo.SeedBrokers(s.address), kgo.DefaultProduceTopic("orders")))
	defer producer.Close()
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord("early")).FirstErr(); err == nil || !strings.Contains(err.Error(), "POLICY_VIOLATION") {
		t.Errorf("a producer got %v", err)
	}
	c.succeed(&kmsg.IncrementalAlterConfigsRequest{Resources: []alteredResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: importwire.Config, Value: new("finished " + testSource)}},
	}}})
	c.wantOnlyCode("a late span", spanOf(20, 21), codePolicyViolation)
	c.wantOnlyCode("a late commit", commit, codePolicyViolation)
	if r, err := producer.ProduceSync(t.Context(), kgo.StringRecord("next")).First(); err != nil || r.Offset != 20 {
		t.Errorf("the first produced record has offset %d, %v", r.Offset, err)
	}
}

func TestImportIsInvisibleToTopicManagers(t *testing.T) {
	t.Parallel()
	_, c := startImport(t, 1)
	c.succeed(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"}}})
	describe := func(names ...string) []describedConfig {
		resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders", ConfigNames: names}
		req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{resource}}
		return roundTrip[*kmsg.DescribeConfigsResponse](c, req).Resources[0].Configs
	}
	if slices.ContainsFunc(describe(), func(c describedConfig) bool { return c.Name == importwire.Config }) {
		t.Error("the state is listed among the configs")
	}
	if got := must(importwire.ParseState(*describe(importwire.Config)[0].Value)); got.Phase != importwire.Copying || got.Started.IsZero() {
		t.Errorf("the state is %v", got)
	}
}

func TestImportOfManyPartitionsInOneRequest(t *testing.T) {
	t.Parallel()
	const partitions = 2000
	s, c := startImport(t, partitions)
	req := spanOf(0, 2, storedBatch(compressors()["snappy"], 0, 0))
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, partitions)
	for i := range int32(partitions) {
		req.Topics[0].Partitions[i].Partition = i
	}
	c.succeed(req)
	if got := s.stats.produced.Load(); got != partitions {
		t.Errorf("%d records were stored", got)
	}
}
