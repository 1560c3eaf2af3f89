package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// newNames has the reason for each name that a package of the server has exported since the last release. A key has the
// form fsm.Open or fsm.Config.Logger. A release freezes these names, and empties the list.
var newNames = map[string]string{
	"fsm.FSM.Backups":            "replica and node open all backups through it; it replaces seven methods",
	"fsm.FSM.RestoreInProgress":  "replica ends a paused restore that holds up another one",
	"replica.Config.Backups":     "a replica gets all its parts in Open",
	"replica.Config.Describe":    "the status has the findings, whose facts only node knows",
	"replica.Config.NewFollower": "a replica gets all its parts in Open, and the follower needs its store",

	"fsm.FSM.CountJobs":         "replica serves the status of a queue",
	"fsm.FSM.DelayedQueue":      "replica refuses a forced switch that would free delayed jobs",
	"fsm.FSM.FindDeepQueues":    "the leader's jobs complete the list of queues after an upgrade",
	"fsm.FSM.Queues":            "replica serves the list of queues, and node their gauges",
	"fsm.FSM.Shrinks":           "replica admits a worker's results on a nearly full disk",
	"fsm.RestoreLoad.AddTake":   "replica restores the attempts that a journal has without their values",
	"replica.Session.CountJobs": "it serves GET /v1/queues/NAME",
	"replica.Session.Queues":    "it serves GET /v1/queues",

	"replica.Config.Secure":          "a secure node requires tokens whatever its state says",
	"cluster.Config.Secure":          "gossip tells the other members of it",
	"cluster.Cluster.AllSecure":      "one secure node must not close a cluster that is in use",
	"cluster.Config.DemoteDeadAfter": "the setting demote-dead-after",
	"cluster.Cluster.SecureNode":     "a member without the setting must not open the cluster",

	"cluster.Cluster.LeftBehind":      "replica takes no writes beside a recovered successor",
	"cluster.Cluster.AwaitsThirdVote": "replica is not ready until the cluster can spare another voter",

	"peer.Streams.VetWith":  "cluster asks each server whether it knows another process as this one",
	"peer.Streams.Bar":      "cluster keeps a copy of a data directory out of Raft",
	"cluster.Cluster.Clone": "node reports a copy of its data directory as a finding",

	"cluster.Clone":               "the result of Cluster.Clone",
	"cluster.Clone.Addr":          "the finding names the other process",
	"cluster.Clone.BothServe":     "the finding is grave if both processes have a leader",
	"cluster.Clone.MayHaveWrites": "the finding is grave unless the other process is a fresh copy",

	"cluster.Cluster.Discovery":     "the status says whether a node would come back with an empty disk",
	"fsm.FSM.Restores":              "replica serves GET /v1/cluster/restores",
	"replica.Session.Restores":      "it serves GET /v1/cluster/restores",
	"replica.Session.RecordRolling": "it serves PUT /v1/cluster/restores",

	"cluster.Cluster.ReportsWithLinks": "replica needs the links for the margin, and the signature of Reports is frozen",
	"consensus.Consensus.Resign":       "replica detects a leader that can't commit, and only consensus reaches raft",
	"cluster.Cluster.ChecksWith":       "the margin needs a node's readiness without its costly report",
	"cluster.Cluster.HandOver":         "a leader that stops needs a successor whose links work",
	"cluster.Cluster.NoteCall":         "replica gets the followers' requests, and cluster acts on their absence",
	"cluster.Cluster.ReachesQuorum":    "a leader that can't commit tests its own links",
	"replica.Replica.OldSites":         "httpapi names them in each response",
	"replica.Replica.QuorumCheck":      "httpapi serves it as a probe",

	"cluster.Cluster.Init":            "replica passes the request of sett init",
	"replica.Session.Init":            "it serves POST /v1/cluster/init",
	"cluster.Status.LevelHeld":        "an error tells a held feature level from an old version",
	"cluster.Status.Run":              "leadership does not return to a node that keeps restarting",
	"cluster.Config.PreferredLeaders": "a leader that stops prefers these successors",
	"cluster.Cluster.Equals":          "maintenance needs the readiness and the links of the preferred leaders",
	"cluster.Cluster.Timing":          "maintenance scales its wait for a preferred leader with the other intervals",

	"fsm.FSM.BackupOfReplaced": "replica serves the backup of a standby's old copy",
	"fsm.FSM.LastReplaced":     "a standby's status names its old copy",
	"fsm.FSM.Distrusts":        "replica rejects copied tokens during a lockout",
	"fsm.FSM.HasRevoked":       "an old site does not copy a token that it has revoked",
	"fsm.FSM.Erased":           "a standby repeats the erasures of its source",

	"fsm.FSM.LevelNeeded":                     "the level of an edit depends on the stored roles",
	"fsm.FSM.ReplacedBeyond":                  "maintenance holds the replaced data sets to the budget of history",
	"snapshot.Store.InstallFailure":           "a node that is not ready names the cause of its failed install",
	"snapshot.StoreConfig.IgnoreCorruptLabel": "node recovers intact data beside a corrupt label",

	"replica.Session.RestoreWithAccess": "the gate passes the users of a restore, and Restore is frozen",

	"engine.Config.MaxBlockBytes": "package node bounds the blocks of a default cache, and not of one that a user has set",
}

// userPackages may grow, because programs are meant to use them. That does not include the packages below them.
var userPackages = []string{"client", "kv", "wire", "backup", "config", "node"}

func TestNewExportedNamesHaveReasons(t *testing.T) {
	needCompat(t)
	t.Parallel()
	old, this := exportedNames(t, os.DirFS(pathOf(t, lastRelease.source))), exportedNames(t, os.DirFS(root))
	if !this["fsm.Open"] {
		t.Fatalf("fsm.Open is not among the %d names", len(this))
	}
	for _, name := range this.lackedBy(old) {
		if newNames[name] == "" {
			t.Errorf("%s is new: unexport it, move it below internal/, or give its reason in newNames", name)
		}
	}
	for name := range newNames {
		if old[name] || !this[name] {
			t.Errorf("%s is no new name: remove it from newNames", name)
		}
	}
}

func TestExportedNamesOfAllKindsAreFound(t *testing.T) {
	other := &fstest.MapFile{Data: []byte("package p; func F()")}
	got := exportedNames(t, fstest.MapFS{
		"p/p_windows.go": {Data: []byte(`package p
			const C, c = 1, 2
			var V int
			func G(Param int) { var Local int }
			type S[T any] struct { A, b int; inner; *x.Embedded; N struct{ Deep int } }
			func (*S[T]) M()
			type I interface { M(Param int) }
			type inner struct{ Promoted int }
			func (inner) Too()
			type hidden struct{ A int }
			func (hidden) Error() string`)},
		"p/p_test.go": other, "internal/p/p.go": other, "backup/p.go": other, "backup/sub/p.go": other,
	}).lackedBy(nil)
	want := strings.Fields(`backup/sub.F p.C p.G p.I p.I.M
		p.S p.S.A p.S.Embedded p.S.M p.S.N p.S.N.Deep p.S.Promoted p.S.Too p.V`)
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// exportedNames returns the names that the server's packages in source declare for other modules, on any platform.
// apidiff would name only a new type, and not its fields and methods.
func exportedNames(t *testing.T, source fs.FS) names {
	t.Helper()
	packages := map[string]declarations{".": {}}
	must(t, fs.WalkDir(source, ".", func(name string, d fs.DirEntry, err error) error {
		dir := path.Dir(name)
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir():
			_, noModule := fs.Stat(source, name+"/go.mod")
			if noModule == nil || d.Name() == "internal" || d.Name() == "testdata" || d.Name()[0] == '.' {
				return fs.SkipDir
			}
			packages[name] = declarations{}
		case path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") && !slices.Contains(userPackages, dir):
			text, err := fs.ReadFile(source, name)
			must(t, err)
			file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
			must(t, err)
			if file.Name.Name != "main" {
				packages[dir].addFile(file)
			}
		}
		return nil
	}))
	n := names{}
	for dir, d := range packages {
		d.export(n, dir, "")
	}
	return n
}

// declarations has the members of each type of a package. The package's own names are the members of "".
type declarations map[string][]declared

type declared struct {
	name     string
	embedded bool
}

func (d declarations) addFile(file *ast.File) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			owner := ""
			if node.Recv != nil {
				owner = typeName(node.Recv.List[0].Type)
			}
			d.add(owner, nil, node.Name)
		case *ast.ValueSpec:
			d.add("", node.Type, node.Names...)
		case *ast.TypeSpec:
			d.add("", node.Type, node.Name)
		default:
			return true
		}
		return false
	})
}

// add adds members to owner, with the fields or methods that their type spells out.
func (d declarations) add(owner string, typ ast.Expr, members ...*ast.Ident) {
	if len(members) == 0 {
		d[owner] = append(d[owner], declared{typeName(typ), true})
	}
	var fields []*ast.Field
	switch typ := typ.(type) {
	case *ast.StructType:
		fields = typ.Fields.List
	case *ast.InterfaceType:
		fields = typ.Methods.List
	}
	for _, m := range members {
		d[owner] = append(d[owner], declared{name: m.Name})
		for _, f := range fields {
			d.add(path.Join(owner, m.Name), f.Type, f.Names...)
		}
	}
}

// export adds the exported members of owner to n, each behind prefix.
func (d declarations) export(n names, prefix, owner string) {
	for _, m := range d[owner] {
		if token.IsExported(m.name) {
			n[prefix+"."+m.name] = true
			d.export(n, prefix+"."+m.name, path.Join(owner, m.name))
		} else if m.embedded {
			d.export(n, prefix, m.name)
		}
	}
}

// typeName returns T for a type such as *p.T[int].
func typeName(typ ast.Expr) string {
	name, _, _ := strings.Cut(types.ExprString(typ), "[")
	return name[strings.LastIndexAny(name, "*.")+1:]
}
