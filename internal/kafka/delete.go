package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

func (c *call) deleteTopics(ctx context.Context, req *kmsg.DeleteTopicsRequest) *kmsg.DeleteTopicsResponse {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	if req.Version < 6 {
		for i, err := range c.topics().DeleteTopics(ctx, req.TopicNames) {
			resp.Topics = append(resp.Topics, c.deletedTopic(kmsg.DeleteTopicsRequestTopic{Topic: &req.TopicNames[i]}, err))
		}
		return resp
	}
	listed, failed := c.topics().Directory(ctx)
	var found []kmsg.DeleteTopicsRequestTopic
	var wanted []topics.Deletion
	for _, t := range req.Topics {
		name, err := nullAsEmpty(t.Topic), failed
		if (t.Topic == nil) == (t.TopicID == topics.UUID{}) {
			err = refuse(codeInvalidRequest, "give either a topic's name or its ID")
		} else if t.Topic == nil && err == nil {
			name, err = listed.Name(t.TopicID)
		}
		if err == nil {
			found, wanted = append(found, t), append(wanted, topics.Deletion{Name: name, ByID: t.Topic == nil})
		} else {
			resp.Topics = append(resp.Topics, c.deletedTopic(t, err))
		}
	}
	if len(wanted) == 0 {
		return resp
	}
	for i, err := range c.topics().DeleteListed(ctx, listed, wanted) {
		switch name := wanted[i].Name; {
		case err == nil:
			found[i].Topic, found[i].TopicID = &name, listed.ByName[name].UUID()
		case broker.IsDenied(err):
			if c.may(broker.Need{Operation: acl.Describe}, c.onTopic(name)) {
				found[i].Topic = &name
			}
		case wanted[i].ByID && errors.Is(err, access.ErrForbidden): // its message has the name
			err = refuse(codeTopicAuthorizationFailed, "the token may not delete this topic; use one with the admin scope for it")
		}
		resp.Topics = append(resp.Topics, c.deletedTopic(found[i], err))
	}
	return resp
}

func (c *call) deletedTopic(t kmsg.DeleteTopicsRequestTopic, err error) kmsg.DeleteTopicsResponseTopic {
	if errors.Is(err, streamops.ErrProtected) { // before version 5, the response has no field for the remedy
		c.conn.server.warn("refused to delete a protected topic", "topic", nullAsEmpty(t.Topic), "error", err)
	}
	out := kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID, ErrorCode: errorCode(err), ErrorMessage: c.errorMessage(err)}
	if errors.Is(err, topics.ErrTopicDeleting) { // as in Kafka, the deletion continues
		out.ErrorCode = codeRequestTimedOut
	} else if out.ErrorCode == codeInvalidTopic {
		out.ErrorCode = codeUnknownTopicOrPartition
	}
	return out
}

func (c *call) deleteRecords(ctx context.Context, req *kmsg.DeleteRecordsRequest) *kmsg.DeleteRecordsResponse {
	var deletions []*topics.RecordDeletion
	for _, t := range req.Topics {
		_, fromImporter := importSource(&t.UnknownTags)
		for _, p := range t.Partitions {
			deletions = append(deletions, &topics.RecordDeletion{Partition: topics.Partition{Topic: t.Topic, Index: p.Partition}, Before: p.Offset, FromImporter: fromImporter})
		}
	}
	c.topics().DeleteRecordsOf(ctx, deletions)
	resp := kmsg.NewPtrDeleteRecordsResponse()
	for _, t := range req.Topics {
		out := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
		for _, d := range deletions[:len(t.Partitions)] {
			if errors.Is(d.Err, streamops.ErrProtected) { // the response has no field for the remedy
				c.conn.server.warn("refused to delete protected records", "topic", t.Topic, "error", d.Err)
			}
			code := c.conn.server.report(kmsg.DeleteRecords, t.Topic, errorCode(d.Err), d.Err)
			out.Partitions = append(out.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: d.Index, LowWatermark: d.Start, ErrorCode: code})
		}
		deletions = deletions[len(t.Partitions):]
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
