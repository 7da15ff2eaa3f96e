package tidy

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"io/fs"
	"regexp"
	"strings"
	"testing"
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, "docs/"+name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// constants evaluates a package's integer constants from source, since those of the stored format are unexported.
func constants(t *testing.T) func(dir string) map[string]int64 {
	set, all := sources(t)
	return func(dir string) map[string]int64 {
		var files []*ast.File
		for _, s := range all {
			if s.dir == dir && !s.test {
				files = append(files, s.file)
			}
		}
		// Imports stay unresolved, so errors are expected; a constant that needs an import is left out.
		config := types.Config{IgnoreFuncBodies: true, Error: func(error) {}}
		pkg, _ := config.Check(dir, set, files, nil)
		values := map[string]int64{}
		for _, name := range pkg.Scope().Names() {
			if c, ok := pkg.Scope().Lookup(name).(*types.Const); ok && c.Val().Kind() == constant.Int {
				values[name], _ = constant.Int64Val(c.Val())
			}
		}
		return values
	}
}

// formatPhrases gives, by package, phrases of docs/contributing/format.md and the constants that fill them.
var formatPhrases = map[string]map[string]string{
	"engine/model": {
		"Header frame, %d bytes":               "HeaderSize",
		"| 4 | magic | u16 | 0x%X,":            "Magic",
		"| 6 | version | u8 | %d |":            "Version",
		"%d data, %d control marker, %d empty": "KindData KindControl KindEmpty",
		"Block, %d bytes":                      "BlockHeaderSize",
		"KiB (%d bytes); a larger":             "BlockPayloadTarget",
	},
	"engine/evidence": {
		"`version` (%d), `broker_epoch`": "evidenceVersion",
	},
	"engine/producers": {
		"| `%c` | producer id": "Key",
	},
	"engine": {},
	"engine/scrubplan": {
		"`version` (%d), `verified_since`": "stateVersion",
	},
	"engine/ondisk": {
		"begins with a header of %d bytes":   "SegmentHeaderSize",
		"| 4 | magic | u32 | 0x%X,":          "segmentMagic",
		"| 8 | version | u16 | %d;":          "plainVersion",
		"with header version %d.":            "compressedVersion",
		"segment the version is %d,":         "compressedValueVersion",
		"Each has a header of %d bytes":      "ChunkHeaderSize",
		"| magic | u32 | 0x%X, \"MCHK\"":     "chunkMagic",
		"the magic 0x%X and":                 "footerMagic",
		"its version, one byte, %d.":         "ValueVersion",
		"| `%c` | - | - | the clean-stop":    "KeyClean",
		"| `%c` | - | log start":             "KeyStart",
		"| `%c` | - | segment u64, position": "KeyCheckpoint",
		"| `%c` | segment u64 | sealed":      "KeySegment",
		"| `%c` | segment u64 | generation":  "KeyUnpacking",
		"| `%c` | - | compacted":             "KeyCleaned",
		"| `%c` | - | the directory":         "KeyMoved",
		"| `%c` | - | nothing at a stop":     "KeyDropped",
		"| `%c` | segment u64, generation":   "KeyIndex",
	},
	"meta": {
		"| `%c` | identity: version u8 (%d)": "keyIdentity identityAlone",
		"In a cluster the version is %d":     "identityMember",
		"| Raft | %d |":                      "kindRaft",
		"| forwarded proposal | %d |":        "kindForward",
		"reply | %d, %d |":                   "kindRequest kindReply",
		"| state hash | %d |":                "kindHash",
		"for the log's end | %d |":           "kindAskLogEnd",
		"| the log's end | %d |":             "kindLogEnd",
		"| `%c` | Raft's hard state":         "keyHardState",
		"| `%c` | snapshot":                  "keySnapshot",
		"| `%c` and index":                   "keyEntry",
		"version u8 (%d), index u64":         "copyVersion",
		"| 0 | version | u8 | %d |":          "payloadVersion",
		"| %d | command | the rest":          "payloadHeaderBytes",
		"the machines: version u8 (%d)":      "stateVersion",
	},
	"meta/cluster": {
		"its kind u8, its version u8 (%d)": "commandVersion",
		"machine 1: version u8 (%d)":       "aloneSnapshotVersion",
		"level 2 writes version %d":        "clusterSnapshotVersion",
		"Levels 3 to 12 write version %d":  "sectionsSnapshotVersion",
		"level 13 version %d":              "healingSnapshotVersion",
		"and level 14 version %d":          "snapshotVersion",
		"| %d | require feature level |":   "kindRequireLevel",
		"| %d | standstills |":             "kindStandstills",
		"| %d | force feature level |":     "kindForceLevel",
		"| %d | unpin |":                   "kindUnpin",
		"| %d | register member |":         "kindRegisterMember",
		"| %d | update broker |":           "kindUpdateBroker",
		"| %d | unregister broker |":       "kindUnregisterBroker",
		"| %d | fence brokers |":           "kindFenceBrokers",
		"| %d | unfence brokers |":         "kindUnfenceBrokers",
		"| %d | alter ISR |":               "kindAlterISR",
		"| %d | resign replicas |":         "kindResignReplicas",
		"| %d | prefer leaders |":          "kindPreferLeaders",
		"| %d | elect leaders |":           "kindElectLeaders",
		"| %d | reassign partitions |":     "kindReassignPartitions",
		"| %d | raise feature level |":     "kindRaiseLevel",
		"| %d | alter users |":             "kindAlterUsers",
		"| %d | alter ACLs |":              "kindAlterACLs",
		"| %d | declare protection |":      "kindDeclareProtection",
		"| %d | commit tier |":             "kindCommitTier",
		"| %d | forget tier |":             "kindForgetTier",
		"| %d | claim store |":             "kindClaimStore",
		"| %d | start mirror |":            "kindStartMirror",
		"| %d | sync mirror topics |":      "kindSyncMirrorTopics",
		"| %d | set mirror state |":        "kindSetMirrorState",
		"| %d | note mirror |":             "kindNoteMirror",
		"| %d | sync mirror access |":      "kindSyncMirrorAccess",
		"| %d | throttled reassignment |":  "kindReassignThrottled",
		"| %d | set maintenance |":         "kindSetMaintenance",
		"| %d | heal |":                    "kindHeal",
		"list of the %d topics":            "deletedTopicsMax",
		"| %d | register broker |":         "kindRegisterBroker",
		"| %d | create topics |":           "kindCreateTopics",
		"| %d | delete topics |":           "kindDeleteTopics",
		"| %d | create partitions |":       "kindCreatePartitions",
		"| %d | alter configs |":           "kindAlterConfigs",
		"| %d | allocate producer ids |":   "kindAllocateProducerIDs",
		"| %d | raise leader epochs |":     "kindRaiseLeaderEpochs",
		"| %d | alter quotas |":            "kindAlterQuotas",
		"%d topic, %d broker, %d group":    "TopicResource BrokerResource GroupResource",
		"%d absent, %d default, %d named":  "QuotaAny QuotaDefault QuotaNamed",
		"%d `producer_byte_rate`":          "ProducerByteRate",
		"%d `consumer_byte_rate`":          "ConsumerByteRate",
		"%d `request_percentage`":          "RequestPercentage",
		"%d `controller_mutation_rate`":    "ControllerMutationRate",
		"%d `connection_creation_rate`":    "ConnectionCreationRate",
	},
	"engine/chunkformat": {
		"| %d | plain |":         "Plain",
		"| %d | zstd |":          "Zstd",
		"| %d | streams |":       "Streams",
		"| %d | scratch |":       "scratchAt",
		"| %d | positions |":     "positionsAt",
		"| %d | two parts |":     "preambleBytes",
		"| %d | producers |":     "producerColumn",
		"| %d | shapes |":        "shapeColumn",
		"| %d | expiries |":      "expiryColumn",
		"| %d | packed bodies |": "packedColumn",
		"| %d, %d, %d | keys, headers, protocol data |": "keyColumn headersColumn protocolColumn",
		"| %d | values |":             "valueColumn",
		"| from %d | fields |":        "firstFieldColumn",
		"at most %d columns":          "columnsMax",
		"suffix has at most %d bytes": "suffixBytesMax",
	},
	"engine/tierformat": {
		"trailer of %d bytes": "TrailerSize",
		"| 8 | version | u32 | %d if a chunk has the method 2, and otherwise %d |": "version firstVersion",
		"run of %d objects": "RunObjects",
	},
	"node/backup": {
		"| 4 | version | u8 | %d |": "stateVersion",
		"| %d | state | the rest |": "stateHeaderBytes",
		"keeps the newest %d":       "statesKept",
	},
	"kafka/group": {
		"machine 2 is its version u8 (%d)":  "commandVersion",
		"machine 2: version u8 (%d)":        "snapshotVersion",
		"| %d | streams group |":            "kindStreams",
		"| %d | checkpoint of a share-":     "kindShareCheckpoint",
		"| %d | static member of a":         "kindReplaceMember",
		"| %d | classic group |":            "kindPutClassic",
		"| %d | delete group |":             "kindDeleteGroup",
		"| %d | committed offset |":         "kindPutOffset",
		"| %d | delete offset |":            "kindDeleteOffset",
		"| %d | delete a topic's offsets |": "kindDeleteTopic",
		"| %d | start generation |":         "kindPutGeneration",
		"| %d | group of the consumer":      "kindConsumer",
		"| %d | transactional id |":         "kindTransaction",
		"| %d | staged offset |":            "kindStageOffset",
		"| %d | share group |":              "kindShare",
		"| %d | share-partition |":          "kindPutShare",
		"| %d | delete a topic's share-":    "kindDeleteShares",
	},
	"kafka/group/share": {
		"*share step*: kind u8, version u8 (%d)": "changeVersion",
		"for %d, the group epoch":                "kindGroupEpoch",
		"; %d, a member: id, rack":               "kindPutMember",
		"; %d, its epoch":                        "kindMemberEpoch",
		"; %d, its assignment":                   "kindAssign",
		"; %d, delete member":                    "kindDeleteMember",
		"; %d, delete share group":               "kindDeleteGroup",
	},
	"kafka/group/streams": {
		"*streams step*: kind u8, version u8 (%d)": "changeVersion",
		"as *step* %d, %d, %d, %d and %d, with":    "kindGroupEpoch kindDeleteMember kindTargetEpoch kindTargetAssignment kindCurrentAssignment",
		"; %d, a member: id, instance id":          "kindPutMember",
		"; %d, the topology":                       "kindPutTopology",
		"; %d, shutdown":                           "kindShutdown",
		"; %d, delete streams group":               "kindDeleteGroup",
	},
	"kafka/group/consumer": {
		"*step*: kind u8, version u8 (%d)":   "changeVersion",
		"| %d | group epoch |":               "kindGroupEpoch",
		"| %d | member |":                    "kindPutMember",
		"| %d | delete member |":             "kindDeleteMember",
		"| %d | target epoch |":              "kindTargetEpoch",
		"| %d | target assignment |":         "kindTargetAssignment",
		"| %d | current assignment |":        "kindCurrentAssignment",
		"| %d | regular expression |":        "kindPutRegex",
		"| %d | delete regular expression |": "kindDeleteRegex",
		"| %d | delete consumer group |":     "kindDeleteGroup",
	},
}

// TestTidyFormatPage compares docs/contributing/format.md with the code's versions, sizes, keys and kinds.
func TestTidyFormatPage(t *testing.T) {
	page := strings.Join(strings.Fields(readPage(t, "contributing/format.md")), " ")
	page = regexp.MustCompile(`(\d),(\d{3})`).ReplaceAllString(page, "$1$2")
	required := regexp.MustCompile(`^kind[A-Z]|^[a-z]\w*Version$`)
	of := constants(t)
	for dir, phrases := range formatPhrases {
		values := of(dir)
		for phrase, names := range phrases {
			var args []any
			for name := range strings.FieldsSeq(names) {
				value, ok := values[name]
				if !ok {
					t.Fatalf("%s has no constant %s: if it moved, update formatPhrases", dir, name)
				}
				args = append(args, value)
				delete(values, name)
			}
			if want := fmt.Sprintf(phrase, args...); !strings.Contains(page, want) {
				t.Errorf("docs/contributing/format.md lacks %q (%s in %s)", want, names, dir)
			}
		}
		for name := range values {
			if required.MatchString(name) {
				t.Errorf("%s in %s: add it to docs/contributing/format.md and formatPhrases", name, dir)
			}
		}
	}
}

// TestTidyFormatPageShowsGoldenBytes checks that the examples of format.md are the bytes that the encoders are tested against.
func TestTidyFormatPageShowsGoldenBytes(t *testing.T) {
	page := readPage(t, "contributing/format.md")
	for _, dir := range []string{"engine", "engine/model", "packed"} {
		paths, _ := fs.Glob(repository, dir+"/testdata/*.hex")
		if len(paths) == 0 {
			t.Errorf("%s/testdata has no golden bytes", dir)
		}
		for _, path := range paths {
			if golden, err := fs.ReadFile(repository, path); err != nil || !strings.Contains(page, string(golden)) {
				t.Errorf("docs/contributing/format.md does not show the bytes of %s (%v)", path, err)
			}
		}
	}
}

// TestTidyBehaviourPage checks that every row of test/behaviour.md has a test, and every id in a test's name a row.
func TestTidyBehaviourPage(t *testing.T) {
	text, err := fs.ReadFile(repository, "test/behaviour.md")
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)

	prefix, oneID := regexp.MustCompile(`^Test([A-Z]\d{2,3})+`), regexp.MustCompile(`[A-Z]\d{2,3}`)
	tested := map[string]bool{}
	_, all := sources(t)
	for _, s := range all {
		for _, decl := range s.file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			for _, id := range oneID.FindAllString(prefix.FindString(f.Name.Name), -1) {
				tested[id] = true
				if !strings.Contains(page, "\n| "+id+" |") {
					t.Errorf("%s: test/behaviour.md has no row %s for %s", s.name, id, f.Name.Name)
				}
			}
		}
	}
	for _, row := range regexp.MustCompile(`(?m)^\| ([A-Z]\d{2,3}) \|`).FindAllStringSubmatch(page, -1) {
		if !tested[row[1]] {
			t.Errorf("test/behaviour.md: no test is named Test%s...", row[1])
		}
	}
}
