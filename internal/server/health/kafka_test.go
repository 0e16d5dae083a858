package health

import (
	"strconv"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestKafkaSummaryIsBrief(t *testing.T) {
	var k Kafka
	k.addTopic(catalog.StateRecord{Key: topic.TopicKeys + "gone", Value: []byte(`{"partitions":2,"deleting":true}`)})
	for i := range 3000 {
		k.addTopic(catalog.StateRecord{Key: topic.TopicKeys + strconv.Itoa(i), Value: []byte(`{"partitions":2}`)})
	}
	if k.TopicCount != 3000 || k.PartitionCount != 6000 || len(k.Topics) != namedTopics || k.Topics[0] != "0" {
		t.Errorf("%+v", k)
	}
}
