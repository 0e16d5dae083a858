package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/topics"
)

// logDir stands for the bucket, which has no capacity to report. Tools expect an absolute path.
const logDir = "/strandline"

func (c *call) describeLogDirs(ctx context.Context, req *kmsg.DescribeLogDirsRequest) *kmsg.DescribeLogDirsResponse {
	wanted := map[topics.Partition]bool{}
	for _, t := range req.Topics {
		for _, index := range t.Partitions {
			wanted[topics.Partition{Topic: t.Topic, Index: index}] = true
		}
	}
	sizes, err := c.listedSizes(ctx, func(p topics.Partition) bool { return req.Topics == nil || wanted[p] })
	if err == nil {
		err = c.charge(len(sizes), 0)
	}
	resp, dir := kmsg.NewPtrDescribeLogDirsResponse(), kmsg.DescribeLogDirsResponseDir{Dir: logDir, TotalBytes: -1, UsableBytes: -1}
	if code := clusterCode(err); code == codeClusterAuthorizationFailed {
		resp.ErrorCode = code
		return resp
	} else if err != nil {
		sizes, dir.ErrorCode = nil, c.conn.server.report(kmsg.DescribeLogDirs, "", codeKafkaStorageError, err)
		if c.conn.entry != nil { // franz-go drops a directory's code when it merges the brokers' responses
			resp.ErrorCode = dir.ErrorCode
		}
	}
	for i, p := range sizes {
		if i == 0 || sizes[i-1].Topic != p.Topic {
			dir.Topics = append(dir.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: p.Topic})
		}
		t := &dir.Topics[len(dir.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: p.Index, Size: p.Bytes})
	}
	resp.Dirs = append(resp.Dirs, dir)
	return resp
}

// clusterCode is errorCode for a request about the whole cluster.
func clusterCode(err error) int16 {
	if code := errorCode(err); code != codeTopicAuthorizationFailed {
		return code
	}
	return codeClusterAuthorizationFailed
}
