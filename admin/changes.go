package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/escape"
	"millrace/meta/cluster"
)

// change converts the JSON body of a POST under /api/ into a Kafka request, which the broker then handles as if a client had
// sent it. Changes require millrace.admin.write.
type change func(v *view, body []byte) (kmsg.Request, error)

const (
	changeBytesMax = 64 << 10
	changeTimeout  = 30_000 // milliseconds
)

// wanted decodes the JSON body of a change, and refuses unknown fields.
func wanted[T any](body []byte) (wish T, err error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(&wish); err != nil {
		return wish, refusef(http.StatusBadRequest, "cannot parse the JSON body: %v", err)
	}
	return wish, nil
}

// readJSON reads a request body. The body must be declared as JSON, which a form on another site cannot do.
func readJSON(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return nil, refusef(http.StatusUnsupportedMediaType, "send a JSON object as application/json")
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout)) // The login may have used up the first deadline.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, changeBytesMax))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, refusef(http.StatusBadRequest, "the request is too large: the admin API takes at most %d KiB", changeBytesMax>>10)
	}
	if err != nil {
		return nil, refusef(http.StatusBadRequest, "cannot read the request body: %v", err)
	}
	// Clear the deadline, or a client that waits for the response would be treated as gone. Test writers do not support
	// deadlines.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	return body, nil
}

func (s *Server) change(c change) handler {
	return s.write(func(v *view, r *request) (any, error) {
		request, err := c(v, r.body)
		if err != nil {
			return nil, err
		}
		return struct{}{}, v.do(r.Context(), authorOf(r), request)
	})
}

// write returns the handler of a POST.
func (s *Server) write(act func(*view, *request) (any, error)) handler {
	return func(w http.ResponseWriter, r *request) {
		body, err := s.carryOut(act, r)
		reply(w, body, err)
	}
}

func (s *Server) carryOut(act func(*view, *request) (any, error), r *request) ([]byte, error) {
	v, free, err := s.place(r)
	if err != nil {
		return nil, err
	}
	defer free()
	answer, err := act(v, r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(answer)
}

// refusal returns the first error in a response, or nil.
func refusal(response kmsg.Response) error {
	var code int16
	var message *string
	switch r := response.(type) {
	case *kmsg.CreateTopicsResponse:
		code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
	case *kmsg.CreatePartitionsResponse:
		code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
	case *kmsg.IncrementalAlterConfigsResponse:
		code, message = r.Resources[0].ErrorCode, r.Resources[0].ErrorMessage
	case *kmsg.AlterClientQuotasResponse:
		code, message = r.Entries[0].ErrorCode, r.Entries[0].ErrorMessage
	case *kmsg.DeleteTopicsResponse:
		code, message = r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage
	case *kmsg.DeleteGroupsResponse:
		code, message = r.Groups[0].ErrorCode, r.Groups[0].ErrorMessage
	case *kmsg.DeleteRecordsResponse:
		var deleted []int32
		for _, p := range r.Topics[0].Partitions {
			if p.ErrorCode == 0 {
				deleted = append(deleted, p.Partition)
			} else if code == 0 {
				code = p.ErrorCode
			}
		}
		return withDeleted(refusalOf(code, nil), deleted)
	}
	return refusalOf(code, message)
}

func refusalOf(code int16, message *string) error {
	err := kerr.TypedErrorForCode(code)
	switch {
	case err == nil:
		return nil
	case err == kerr.RequestTimedOut:
		return unknownOutcome(errors.New(err.Message + ": the cluster did not confirm it in time"))
	case message != nil:
		return refusef(http.StatusBadRequest, "%s: %s", err.Message, *message)
	}
	return refusef(http.StatusBadRequest, "%s: %s", err.Message, err.Description)
}

func createTopic(_ *view, body []byte) (kmsg.Request, error) {
	wish, err := wanted[struct {
		Name       string            `json:"name"`
		Partitions *int32            `json:"partitions"`
		Replicas   *int16            `json:"replication_factor"`
		Configs    map[string]string `json:"configs"`
	}](body)
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = wish.Name, -1, -1
	if wish.Partitions != nil {
		topic.NumPartitions = *wish.Partitions
	}
	if wish.Replicas != nil {
		topic.ReplicationFactor = *wish.Replicas
	}
	for name, value := range wish.Configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), changeTimeout
	return req, err
}

// checkShown refuses a change that was meant for an earlier topic of this name. Without an id, any topic of the name is meant.
func (v *view) checkShown(name, id string) error {
	if id == "" {
		return nil
	}
	_, err := v.topicShown(name, id)
	return err
}

func addPartitions(v *view, body []byte) (kmsg.Request, error) {
	wish, err := wanted[struct {
		Name    string `json:"name"`
		TopicID string `json:"topic_id"`
		Count   int32  `json:"count"`
	}](body)
	if err == nil {
		err = v.checkShown(wish.Name, wish.TopicID)
	}
	topic := kmsg.NewCreatePartitionsRequestTopic()
	topic.Topic, topic.Count = wish.Name, wish.Count
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), changeTimeout
	return req, err
}

func alterConfigs(kind kmsg.ConfigResourceType) change {
	return func(v *view, body []byte) (kmsg.Request, error) {
		wish, err := wanted[struct {
			Name    string            `json:"name"`
			TopicID string            `json:"topic_id"`
			Set     map[string]string `json:"set"`
			Delete  []string          `json:"delete"`
		}](body)
		if err == nil && kind == kmsg.ConfigResourceTypeTopic {
			err = v.checkShown(wish.Name, wish.TopicID)
		}
		resource := kmsg.NewIncrementalAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kind, wish.Name
		add := func(op kmsg.IncrementalAlterConfigOp, name string, value *string) {
			resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Op: op, Name: name, Value: value})
		}
		for name, value := range wish.Set {
			add(kmsg.IncrementalAlterConfigOpSet, name, &value)
		}
		for _, name := range wish.Delete {
			add(kmsg.IncrementalAlterConfigOpDelete, name, nil)
		}
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = append(req.Resources, resource)
		return req, err
	}
}

// alterQuotas builds a request that changes the quotas of one entity, which is named as in quotaRow.
func alterQuotas(_ *view, body []byte) (kmsg.Request, error) {
	wish, err := wanted[struct {
		Entity map[string]*string `json:"entity"`
		Set    map[string]float64 `json:"set"`
		Delete []string           `json:"delete"`
	}](body)
	if err != nil {
		return nil, err
	}
	if len(wish.Set)+len(wish.Delete) == 0 {
		return nil, refusef(http.StatusBadRequest, "name at least one quota to set or delete")
	}

	var entry kmsg.AlterClientQuotasRequestEntry
	for _, kind := range slices.Sorted(maps.Keys(wish.Entity)) {
		part := kmsg.AlterClientQuotasRequestEntryEntity{Type: kind}
		if name := wish.Entity[kind]; name != nil {
			part.Name = new(escape.ParseID(*name))
		}
		entry.Entity = append(entry.Entity, part)
	}
	for key, value := range wish.Set {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: value})
	}
	for _, key := range wish.Delete {
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: true})
	}
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}, nil
}

func deleteTopic(v *view, body []byte) (kmsg.Request, error) {
	wish, err := wanted[struct {
		Name    string `json:"name"`
		TopicID string `json:"topic_id"`
	}](body)
	if err == nil {
		err = v.checkShown(wish.Name, wish.TopicID)
	}
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.Topic = &wish.Name
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), changeTimeout
	return req, err
}

// deleteRecords builds a request that deletes the records before an offset, in one partition or, if none is named, in all. The
// offset -1 means the end of each partition. Instead of these two, offsets can give each partition its own.
func deleteRecords(v *view, body []byte) (kmsg.Request, error) {
	wish, err := wanted[struct {
		Name      string `json:"name"`
		TopicID   string `json:"topic_id"`
		Partition *int32 `json:"partition"`
		Before    *int64 `json:"before"`

		Offsets map[int32]int64 `json:"offsets"`
	}](body)
	if err != nil {
		return nil, err
	}
	t, err := v.topicShown(wish.Name, wish.TopicID)
	if err != nil {
		return nil, err
	}

	offsets := map[int32]int64{}
	switch {
	case len(wish.Offsets) > 0 && (wish.Before != nil || wish.Partition != nil):
		return nil, refusef(http.StatusBadRequest, "offsets cannot be combined with before or partition")
	case len(wish.Offsets) > 0:
		offsets = wish.Offsets
	case wish.Before == nil || *wish.Before < -1:
		return nil, refusef(http.StatusBadRequest, "before must be an offset, or -1 for the end")
	case wish.Partition != nil:
		offsets[*wish.Partition] = *wish.Before
	default:
		for p := range t.Partitions {
			offsets[int32(p)] = *wish.Before
		}
	}

	topic := kmsg.NewDeleteRecordsRequestTopic()
	topic.Topic = wish.Name
	for _, p := range slices.Sorted(maps.Keys(offsets)) {
		if len(wish.Offsets) > 0 && offsets[p] < 0 {
			return nil, refusef(http.StatusBadRequest, "the offset of partition %d must not be negative", p)
		}
		topic.Partitions = append(topic.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p, Offset: offsets[p]})
	}
	if err := v.checkDeletion(t, topic.Partitions); err != nil {
		return nil, err
	}

	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), changeTimeout
	return req, nil
}

// checkDeletion refuses a deletion that one of its partitions would refuse. DeleteRecords is not atomic, so the other partitions
// would lose their records although the caller gets an error.
func (v *view) checkDeletion(t *cluster.Topic, partitions []kmsg.DeleteRecordsRequestTopicPartition) error {
	refuse := func(cause *kerr.Error, format string, values ...any) error {
		return refusef(http.StatusBadRequest, "%s: %s; nothing was deleted", cause.Message, fmt.Sprintf(format, values...))
	}
	for _, p := range partitions {
		if t.Partition(p.Partition) == nil {
			return refuse(kerr.UnknownTopicOrPartition, "the topic has partitions 0 to %d, not %d", len(t.Partitions)-1, p.Partition)
		}
	}
	switch settings := v.Settings().Topic(t.Configs); {
	case t.Mirroring():
		return refuse(kerr.PolicyViolation, "the topic is read-only while it is mirrored")
	case settings.CleanupCompact && !settings.CleanupDelete:
		return refuse(kerr.PolicyViolation, "the topic is compacted, and its cleanup.policy lacks delete")
	case len(partitions) == 1 || partitions[0].Offset == -1:
		return nil // The offset cannot be in range for only some of the partitions.
	}

	extents := v.extents(map[string]bool{t.Name: true})[t.Name]
	for _, p := range partitions {
		e, known := extents[p.Partition]
		if !known {
			return refusef(http.StatusServiceUnavailable, "partition %d has no leader that responds, so nothing was deleted", p.Partition)
		}
		if p.Offset > e.End {
			return refuse(kerr.OffsetOutOfRange, "partition %d ends at offset %d, before %d", p.Partition, e.End, p.Offset)
		}
	}
	return nil
}

// withDeleted adds to the error of a deletion the partitions in which it succeeded.
func withDeleted(err error, deleted []int32) error {
	refused, ok := errors.AsType[*statusError](err)
	if !ok || len(deleted) == 0 {
		return err
	}
	slices.Sort(deleted)
	return refusef(refused.status, "%v (the records of partitions %v were deleted)", err, deleted)
}

func deleteGroup(_ *view, body []byte) (kmsg.Request, error) {
	wish, err := wanted[struct {
		ID string `json:"id"`
	}](body)
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = []string{escape.ParseID(wish.ID)}
	return req, err
}
