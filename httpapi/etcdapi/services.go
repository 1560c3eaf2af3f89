package etcdapi

import (
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

func (s *Server) register(r registrar) {
	pb.RegisterKVServer(r, kvService{Server: s})
	pb.RegisterClusterServer(r, adminService{Server: s})
	pb.RegisterMaintenanceServer(r, adminService{Server: s})
	pb.RegisterAuthServer(r, authService{Server: s})
	reflection.Register(r)
	healthpb.RegisterHealthServer(r, healthService{Server: s})
	pb.RegisterWatchServer(r, &watchService{s: s})
	pb.RegisterLeaseServer(r, newLeaseService(s))
	registerDynamic(r, lockService(), dynamicHandlers{"Lock": s.lock, "Unlock": s.unlock})
	registerDynamic(r, electionService(), dynamicHandlers{
		"Campaign": s.campaign, "Proclaim": s.proclaim, "Resign": s.resign,
		"Leader": s.electionLeader, "Observe": s.observe,
	})
}

// method is a method of a service.
type method struct {
	// Route is the service's name without its package, a dot and the method's name.
	gate.Operation
	// paths are those of the JSON gateway, below /v3/.
	paths []string
	// duplex is set if the client sends a stream of requests. The handler then begins a call for each.
	duplex bool
	// streams is set if the server sends a stream of responses.
	streams bool
	handle  func(grpc.ServerStream) error
	counts  *callCounts // nil for a page
}

// lasts reports whether an admitted call of m may last as long as its client wants.
func (m *method) lasts() bool {
	return m.streams && !m.Probe || m.Route == "Lock.Lock" || m.Route == "Election.Campaign"
}

const watchRoute = "Watch.Watch"

// follows reports whether m sends changes. Its client may stop reading for as long as nobody needs the memory.
func (m *method) follows() bool { return m.Route == watchRoute || m.Route == "Election.Observe" }

// describe returns what the descriptor of a method doesn't say about it.
func describe(route string) method {
	read := func(paths ...string) method { return method{paths: paths} }
	write := func(paths ...string) method { return method{paths: paths, Operation: gate.Operation{Write: true}} }
	admin := func(path string) method {
		return method{paths: []string{path}, Operation: gate.Operation{Reserved: true}}
	}
	change := func(path string) method {
		return method{paths: []string{path}, Operation: gate.Operation{Reserved: true, Write: true}}
	}
	open := func(path string) method { return method{paths: []string{path}, Operation: gate.Operation{Open: true}} }
	manage := func(path string) method {
		return method{paths: []string{path}, Operation: gate.Operation{Write: true, Permission: kv.PermissionAuth}}
	}
	m := map[string]method{
		"KV.Range":       read("kv/range"),
		"KV.RangeStream": read("kv/rangestream"),
		"KV.Put":         write("kv/put"),
		"KV.DeleteRange": write("kv/deleterange"),
		"KV.Txn":         write("kv/txn"),
		"KV.Compact":     write("kv/compaction"),
		"Watch.Watch":    read("watch"),

		"Lease.LeaseGrant":      write("lease/grant"),
		"Lease.LeaseRevoke":     write("lease/revoke", "kv/lease/revoke"),
		"Lease.LeaseKeepAlive":  read("lease/keepalive"),
		"Lease.LeaseTimeToLive": read("lease/timetolive", "kv/lease/timetolive"),
		"Lease.LeaseLeases":     read("lease/leases", "kv/lease/leases"),

		"Lock.Lock":         write("lock/lock"),
		"Lock.Unlock":       write("lock/unlock"),
		"Election.Campaign": write("election/campaign"),
		"Election.Proclaim": write("election/proclaim"),
		"Election.Resign":   write("election/resign"),
		"Election.Leader":   read("election/leader"),
		"Election.Observe":  read("election/observe"),

		"Cluster.MemberList":     admin("cluster/member/list"),
		"Cluster.MemberAdd":      change("cluster/member/add"),
		"Cluster.MemberPromote":  change("cluster/member/promote"),
		"Cluster.MemberRemove":   change("cluster/member/remove"),
		"Cluster.MemberUpdate":   change("cluster/member/update"),
		"Maintenance.Status":     admin("maintenance/status"),
		"Maintenance.Alarm":      admin("maintenance/alarm"),
		"Maintenance.Defragment": admin("maintenance/defragment"),
		"Maintenance.MoveLeader": {paths: []string{"maintenance/transfer-leadership"}, Operation: gate.Operation{Reserved: true, Permission: kv.PermissionMembers}},
		"Maintenance.Snapshot":   {paths: []string{"maintenance/snapshot"}, Operation: gate.Operation{Audited: true, Permission: kv.PermissionSnapshots}},
		"Maintenance.Downgrade":  admin("maintenance/downgrade"),
		"Maintenance.Hash":       read("maintenance/hash"),
		"Maintenance.HashKV":     read("maintenance/hashkv"),

		"Auth.Authenticate": open("auth/authenticate"),
		"Auth.AuthStatus":   open("auth/status"),
		"Auth.AuthEnable":   manage("auth/enable"),
		"Auth.AuthDisable":  manage("auth/disable"),

		"Auth.UserAdd":            manage("auth/user/add"),
		"Auth.UserGet":            read("auth/user/get"),
		"Auth.UserList":           read("auth/user/list"),
		"Auth.UserDelete":         manage("auth/user/delete"),
		"Auth.UserChangePassword": manage("auth/user/changepw"),
		"Auth.UserGrantRole":      manage("auth/user/grant"),
		"Auth.UserRevokeRole":     manage("auth/user/revoke"),

		"Auth.RoleAdd":              manage("auth/role/add"),
		"Auth.RoleGet":              read("auth/role/get"),
		"Auth.RoleList":             read("auth/role/list"),
		"Auth.RoleDelete":           manage("auth/role/delete"),
		"Auth.RoleGrantPermission":  manage("auth/role/grant"),
		"Auth.RoleRevokePermission": manage("auth/role/revoke"),

		"Health.Check": {Operation: gate.Operation{Probe: true}},
		"Health.Watch": {Operation: gate.Operation{Probe: true}},
	}[route]
	m.Route = route
	return m
}

// registrar adds services to both protocols.
type registrar struct{ *Server }

// RegisterService implements grpc.ServiceRegistrar. It registers unary methods as streams, which are the same on the wire.
// gRPC would read the request of a unary method before the gate has admitted it.
func (r registrar) RegisterService(desc *grpc.ServiceDesc, impl any) {
	all := &grpc.ServiceDesc{ServiceName: desc.ServiceName, Metadata: desc.Metadata}
	add := func(d grpc.StreamDesc) {
		m := describe(desc.ServiceName[strings.LastIndex(desc.ServiceName, ".")+1:] + "." + d.StreamName)
		handler := d.Handler
		m.duplex, m.streams, m.handle = d.ClientStreams, d.ServerStreams, func(st grpc.ServerStream) error { return handler(impl, st) }
		m.counts, r.methods["/"+desc.ServiceName+"/"+d.StreamName] = newCallCounts(desc.ServiceName, &d), &m
		for _, path := range m.paths {
			r.paths[path] = &m
		}
		d.Handler = func(_ any, st grpc.ServerStream) error { return r.serveGRPC(&m, st) }
		all.Streams = append(all.Streams, d)
	}
	for _, d := range desc.Streams {
		add(d)
	}
	for _, d := range desc.Methods {
		add(grpc.StreamDesc{StreamName: d.MethodName, Handler: func(impl any, st grpc.ServerStream) error {
			resp, err := d.Handler(impl, st.Context(), st.RecvMsg, nil)
			if err != nil {
				return err
			}
			return st.SendMsg(resp)
		}})
	}
	r.grpc.RegisterService(all, nil)
}

// GetServiceInfo lists the services for reflection.
func (r registrar) GetServiceInfo() map[string]grpc.ServiceInfo { return r.grpc.GetServiceInfo() }
