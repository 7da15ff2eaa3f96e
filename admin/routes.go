package admin

import (
	"net/http"
	"net/http/pprof"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
)

// route is one URL pattern, with its required permission and its handler.
type route struct {
	pattern string
	needs   need
	serve   handler
}

type handler func(http.ResponseWriter, *request)

// routes lists everything that is served; docs/contributing/admin-api.md describes it.
func (s *Server) routes() []route {
	o := &s.options
	list := []route{
		{"GET /healthz", public, plain(o.answer(o.Healthy))},
		{"GET /readyz", public, plain(o.answer(o.Ready))},
		{"GET /readyz/caught-up", public, plain(o.answer(o.CaughtUp))},
		{"GET /metrics", scraper, func(w http.ResponseWriter, r *request) { s.metrics.ServeHTTP(w, r.Request) }},
		{"GET /debug/pprof/", superUser, plain(pprof.Index)},
		{"GET /debug/pprof/cmdline", superUser, plain(o.serveCmdline)},
		{"GET /debug/pprof/profile", superUser, plain(pprof.Profile)},
		{"GET /debug/pprof/symbol", superUser, plain(pprof.Symbol)},
		{"GET /debug/pprof/trace", superUser, plain(pprof.Trace)},

		{"POST " + loginPath, public, s.logIn},
		{"POST " + logoutPath, public, s.logOut},
		{"GET /api/session", anyUser, s.read((*view).session)},
		{"GET /api/pages", anyUser, s.read((*view).otherPages)},
		{"GET /api/overview", anyUser, s.read((*view).overview)},
		{"GET /api/units", anyUser, s.read((*view).configValue, "name", "value")},
		{"GET /api/topics", anyUser, s.read((*view).topics, "filter", "sort", "limit")},
		{"GET /api/groups", anyUser, s.read((*view).groups, "filter", "sort", "limit")},
		{"GET /api/cluster", onCluster(acl.Describe), s.read((*view).cluster)},
		{"GET /api/space", onCluster(acl.Describe), s.read((*view).space)},
		{"GET /api/history", onCluster(acl.Describe), s.read((*view).chartHistory, "after", "scope")},
		{"GET /api/traffic", onCluster(acl.Describe), s.read((*view).traffic, "by", "filter", "sort", "limit")},
		{"GET /api/diagnosis", onCluster(acl.Describe), s.serveDiagnosis},
		{"GET /api/old-clients", onCluster(acl.Describe), s.read((*view).oldClients, "filter", "limit")},
		{"GET /api/clients", onCluster(acl.Describe), s.read((*view).clients, "filter", "sort", "limit")},
		{"GET /api/mqtt", onCluster(acl.Describe), s.read((*view).mqtt, "prefix", "limit")},
		{"GET /api/transactions", onCluster(acl.Describe), s.read((*view).transactions, "filter", "limit")},
		{"GET /api/mirror", onCluster(acl.Describe), s.read((*view).mirrorStatus)},
		{"GET /api/users", onCluster(acl.Describe), s.read((*view).users, "filter", "limit")},
		{"GET /api/acls", onCluster(acl.Describe), s.read((*view).acls, "topic", "user", "filter", "limit")},
		{"GET /api/quotas", onCluster(acl.DescribeConfigs), s.read((*view).quotas, "filter", "limit")},
		{"GET /api/broker/configs", onCluster(acl.DescribeConfigs), s.read((*view).brokerConfigs, "name")},
		{"GET /api/topic", onTopic(acl.Describe, "name"), s.read((*view).topic, "name", "from", "limit")},
		{"GET /api/group", onGroup(acl.Describe), s.read((*view).group, "id")},
		{"GET /api/records", onTopic(acl.Read, "topic"),
			s.read((*view).records, "topic", "topic_id", "partition", "offset", "time", "limit", "search", "whole",
				"key_format", "value_format")},
		{"GET " + browsePath, onTopic(acl.Read, "topic"),
			s.read((*view).browse, "topic", "topic_id", "partitions", "order", "time", "offset", "search", "limit", "cursor",
				"key_format", "value_format", "ignore_case", "tombstones", "where", "export", "committed")},
		{"GET /api/topic/configs", onTopic(acl.DescribeConfigs, "name"), s.read((*view).topicConfigs, "name")},
		{"GET /api/topic/groups", onTopic(acl.Describe, "name"), s.read((*view).topicGroups, "name", "filter", "limit")},
		{"GET /api/topic/deletion", onTopic(acl.Describe, "name"),
			s.read((*view).previewDeletion, "name", "partition", "before", "config", "value")},
		{"GET /api/group/reset", onGroup(acl.Read), s.read((*view).previewReset, "id", "topic", "partitions", "to", "value")},

		{"POST /api/topic/create", onTopic(acl.Create, "name"), s.change(createTopic)},
		{"POST /api/topic/partitions", onTopic(acl.Alter, "name"), s.change(addPartitions)},
		{"POST /api/topic/configs", onTopic(acl.AlterConfigs, "name"), s.change(alterConfigs(kmsg.ConfigResourceTypeTopic))},
		{"POST /api/broker/configs", onCluster(acl.AlterConfigs), s.change(alterConfigs(kmsg.ConfigResourceTypeBroker))},
		{"POST /api/quotas", onCluster(acl.AlterConfigs), s.change(alterQuotas)},
		{"POST /api/topic/delete", onTopic(acl.Delete, "name"), s.change(deleteTopic)},
		{"POST /api/records/delete", onTopic(acl.Delete, "name"), s.change(deleteRecords)},
		{"POST /api/group/delete", onGroup(acl.Delete), s.change(deleteGroup)},
		{"POST /api/records/produce", onTopic(acl.Write, "name"), s.write(produce)},
		{"POST /api/group/reset", onGroup(acl.Read), s.write(resetOffsets)},
		{"POST /api/mirror/start", onCluster(acl.Alter), s.write(startMirror)},
		{"POST /api/mirror/promote", onCluster(acl.Alter), s.write(promoteMirror)},
		{"POST /api/mirror/acknowledge", onCluster(acl.Alter), s.write(acknowledgeMirror)},

		{"/api/", anyUser, notFound("there is no such path; docs/contributing/admin-api.md lists them")},
		{"/", anyUser, notFound("there is no such path: try /, /metrics, /healthz, /readyz, /debug/pprof/ or /api/")},
	}
	for path, f := range pageFiles() {
		list = append(list, route{"GET " + path, public, plain(f.serve)})
	}
	return list
}

// Routes returns the pattern of every route, in the syntax of http.ServeMux.
func Routes() (patterns []string) {
	for _, r := range new(Server).routes() {
		patterns = append(patterns, r.pattern)
	}
	return patterns
}

func (s *Server) mux() http.Handler {
	mux := http.NewServeMux()
	for _, route := range s.routes() {
		if route.needs == (need{}) {
			panic("admin: route " + route.pattern + " does not say who may use it")
		}
		mux.HandleFunc(route.pattern, func(w http.ResponseWriter, raw *http.Request) {
			r := &request{Request: raw}
			if err := s.admit(w, r, route.needs); err != nil {
				reply(w, nil, err)
				return
			}
			route.serve(w, r)
		})
	}
	return mux
}

func plain(serve http.HandlerFunc) handler {
	return func(w http.ResponseWriter, r *request) { serve(w, r.Request) }
}

func notFound(text string) handler {
	return func(w http.ResponseWriter, _ *request) { fail(w, http.StatusNotFound, text) }
}
