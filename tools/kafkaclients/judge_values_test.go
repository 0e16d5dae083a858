package kafkaclients

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// value is a message or a part of one, with aliases for whatever a broker chooses freely: IDs,
// addresses and the current time. Lists are keyed by their elements' names, because Kafka's order varies.
type value struct {
	text   string
	fields map[string]*value // by ".Field" or "[key]"
}

func (v *value) String() string {
	if v.fields == nil {
		return fmt.Sprintf("%.200s", v.text)
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(v.fields)) {
		parts = append(parts, strings.TrimPrefix(name, ".")+":"+v.fields[name].String())
	}
	return "{" + strings.Join(parts, " ") + "}"
}

// keyFields name the elements of lists. The first that is set counts.
var keyFields = []string{".Group", ".ResourceName", ".Name", ".Topic", ".TopicID", ".Partition", ".MemberID", ".Key", ".ApiKey", ".TransactionalID", ".ProducerID", ".User", ".Mechanism"}

func (v *value) key() string {
	for _, name := range keyFields {
		if f := v.fields[name]; f != nil && f.text != "null" && f.text != "empty" {
			return f.text
		}
	}
	return strings.TrimPrefix(v.text, "present")
}

func (s *session) valueOf(name string, v reflect.Value) *value {
	out := &value{text: "present", fields: map[string]*value{}}
	switch kind := v.Kind(); {
	case (kind == reflect.Pointer || kind == reflect.Slice) && v.IsNil():
		return &value{text: "null"}
	case kind == reflect.Pointer:
		return s.valueOf(name, v.Elem())
	case kind == reflect.Struct:
		for field, part := range v.Fields() {
			if field.Name != "Version" && field.Name != "UnknownTags" {
				out.fields["."+field.Name] = s.valueOf(field.Name, part)
			}
		}
	case kind == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		for _, part := range v.Seq2() {
			element := s.valueOf(name, part)
			key := "[" + element.key() + "]"
			for out.fields[key] != nil {
				key += "again"
			}
			out.fields[key] = element
		}
	default:
		return &value{text: cmp.Or(s.textOf(name, v), "empty")}
	}
	return out
}

func (s *session) textOf(name string, v reflect.Value) string {
	text := fmt.Sprint(v)
	switch {
	case v.Kind() == reflect.Array && v.IsZero():
		return "null"
	case name == "ErrorCode" && v.IsZero():
		return "NONE"
	case name == "ErrorCode":
		return kerr.TypedErrorForCode(int16(v.Int())).Message
	case name == "SessionID" && !v.IsZero():
		return "an ID"
	case name == "ProducerID" && v.Int() >= 0:
		return cmp.Or(s.aliases["producer "+text], "an ID")
	case name == "ApiKey":
		return kmsg.NameForKey(int16(v.Int()))
	case name == "RecordBatches":
		return string(v.Bytes())
	case name == "LogAppendTime" || name == "Timestamp" || name == "StartTimestamp" || name == "LastTimestamp":
		return timeText(v.Int())
	case v.Kind() == reflect.Slice:
		return strings.Trim(strconv.Quote(strings.ReplaceAll(string(v.Bytes()), s.prefix, "")), `"`)
	case s.broker.own[name] == text && text != "":
		return "own"
	}
	return cmp.Or(s.aliases[text], strings.TrimPrefix(text, s.prefix))
}

// timeText relies on the scripts' own timestamps being long ago.
func timeText(millis int64) string {
	if millis >= testBegan.UnixMilli() {
		return "now"
	}
	return fmt.Sprint(millis)
}

// decodeRecords replaces a partition's batches with a description of what a client gets from them.
func (s *session) decodeRecords(req *kmsg.FetchRequest, t kmsg.FetchResponseTopic) {
	p, options := &t.Partitions[0], kgo.ProcessFetchPartitionOpts{Offset: fetchedFrom(req, t)}
	if req.IsolationLevel == 1 {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	if len(p.RecordBatches) == 0 {
		return
	}
	decoded, next := kgo.ProcessFetchPartition(options, p, kgo.DefaultDecompressor(), nil)
	if next = s.withoutMarkers(p.Partition, next); next == 0 && s.stored != nil { // there were only markers
		p.RecordBatches = []byte{}
		return
	}
	text := fmt.Appendf(nil, "next %d, error %v", next, decoded.Err)
	for _, r := range decoded.Records {
		r.Offset = s.withoutMarkers(p.Partition, r.Offset)
		text = fmt.Appendf(text, "; %s at %s of type %d", fromFranz(r), timeText(r.Timestamp.UnixMilli()), r.Attrs.TimestampType())
	}
	p.RecordBatches = text
}

// prepare learns the IDs in a reply, and removes what belongs to other sessions or to Kafka itself.
func (s *session) prepare(req kmsg.Request, resp kmsg.Response) {
	foreign := func(name string) bool { return !strings.HasPrefix(name, s.prefix) }
	switch resp := resp.(type) {
	case *kmsg.FetchResponse:
		for _, t := range resp.Topics {
			s.decodeRecords(req.(*kmsg.FetchRequest), t)
		}
	case *kmsg.MetadataResponse:
		if len(req.(*kmsg.MetadataRequest).Topics) == 0 {
			resp.Topics = without(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return foreign(*t.Topic) })
		}
	case *kmsg.DescribeTopicPartitionsResponse:
		resp.Topics = without(resp.Topics, func(t kmsg.DescribeTopicPartitionsResponseTopic) bool { return foreign(*t.Topic) })
	case *kmsg.DescribeACLsResponse:
		sortByText(resp.Resources)
		for _, r := range resp.Resources {
			sortByText(r.ACLs)
		}
	case *kmsg.DeleteACLsResponse:
		for _, r := range resp.Results {
			for i := range r.MatchingACLs {
				r.MatchingACLs[i].ErrorMessage = nil // its address would decide the order
			}
			sortByText(r.MatchingACLs)
		}
	case *kmsg.ListGroupsResponse:
		resp.Groups = without(resp.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return foreign(g.Group) })
	case *kmsg.ListConfigResourcesResponse:
		resp.ConfigResources = without(resp.ConfigResources, func(r kmsg.ListConfigResourcesResponseConfigResource) bool {
			return r.Type == int8(kmsg.ConfigResourceTypeTopic) && foreign(r.Name)
		})
	case *kmsg.CreateTopicsResponse:
		sortByText(resp.Topics) // aliases are numbered
		for _, t := range resp.Topics {
			s.alias(fmt.Sprint(t.TopicID), t.TopicID != uuid{}, "id")
		}
	case *kmsg.InitProducerIDResponse:
		s.alias(fmt.Sprint("producer ", resp.ProducerID), resp.ErrorCode == 0, "producer")
	case *kmsg.DescribeTransactionsResponse:
		for i, t := range resp.TransactionStates { // kmsg decodes an empty list as nil
			resp.TransactionStates[i].Topics = append([]kmsg.DescribeTransactionsResponseTransactionStateTopic{}, t.Topics...)
		}
	case *kmsg.ListTransactionsResponse:
		resp.TransactionStates = without(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool { return foreign(t.TransactionalID) })
	case *kmsg.JoinGroupResponse:
		s.alias(resp.MemberID, resp.MemberID != "", "member")
	}
}

func without[T any](list []T, drop func(T) bool) []T {
	return append([]T(nil), slices.DeleteFunc(list, drop)...)
}

func (s *session) alias(id string, valid bool, kind string) {
	if valid && s.aliases[id] == "" {
		s.aliases[id] = fmt.Sprint(kind, len(s.aliases))
	}
}
