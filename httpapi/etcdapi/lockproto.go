package etcdapi

import (
	"context"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/settkv/sett/kv"
)

// The generated code of the Lock and Election services is part of etcd's server module, which Sett does not import. So this
// file describes them, and their messages are dynamic. A message lists its fields in the order of their numbers, and a
// method lists its request and its response.
var (
	lockService = describeService("v3lockpb.Lock",
		[]string{"LockRequest name lease", "LockResponse header key", "UnlockRequest key", "UnlockResponse header"},
		[]string{"Lock LockRequest LockResponse", "Unlock UnlockRequest UnlockResponse"})
	electionService = describeService("v3electionpb.Election",
		[]string{
			"LeaderKey name key rev lease", "CampaignRequest name lease value", "CampaignResponse header leader",
			"ProclaimRequest leader value", "ProclaimResponse header", "LeaderRequest name", "LeaderResponse header kv",
			"ResignRequest leader", "ResignResponse header",
		},
		[]string{
			"Campaign CampaignRequest CampaignResponse", "Proclaim ProclaimRequest ProclaimResponse", "Leader LeaderRequest LeaderResponse",
			"Observe LeaderRequest LeaderResponse stream", "Resign ResignRequest ResignResponse",
		})
)

// describeField returns the descriptor of a field. In both services its name determines its type.
func describeField(name string, number int32) *descriptorpb.FieldDescriptorProto {
	f := &descriptorpb.FieldDescriptorProto{Name: &name, Number: &number, Type: descriptorpb.FieldDescriptorProto_TYPE_BYTES.Enum()}
	if name == "lease" || name == "rev" {
		f.Type = descriptorpb.FieldDescriptorProto_TYPE_INT64.Enum()
	}
	if t, ok := map[string]string{"header": ".etcdserverpb.ResponseHeader", "kv": ".mvccpb.KeyValue", "leader": ".v3electionpb.LeaderKey"}[name]; ok {
		f.Type, f.TypeName = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(), &t
	}
	return f
}

// describeService returns a function that builds a service's descriptor and registers it for reflection. It does so only
// after all packages are initialized, and only if the program does not link etcd's own descriptor, which would clash.
func describeService(name protoreflect.FullName, messages, methods []string) func() protoreflect.ServiceDescriptor {
	return sync.OnceValue(func() protoreflect.ServiceDescriptor {
		if d, err := protoregistry.GlobalFiles.FindDescriptorByName(name); err == nil {
			return d.ParentFile().Services().ByName(name.Name())
		}
		pkg := string(name.Parent())
		service := &descriptorpb.ServiceDescriptorProto{Name: new(string(name.Name()))}
		file := &descriptorpb.FileDescriptorProto{
			Name: new("sett/" + pkg + ".proto"), Package: &pkg, Syntax: new("proto3"), Service: []*descriptorpb.ServiceDescriptorProto{service},
			Dependency: []string{fileOf(&pb.ResponseHeader{}), fileOf(&mvccpb.KeyValue{})},
		}
		for _, line := range messages {
			words := strings.Fields(line)
			m := &descriptorpb.DescriptorProto{Name: &words[0]}
			for i, field := range words[1:] {
				m.Field = append(m.Field, describeField(field, int32(i+1)))
			}
			file.MessageType = append(file.MessageType, m)
		}
		for _, line := range methods {
			words := strings.Fields(line)
			service.Method = append(service.Method, &descriptorpb.MethodDescriptorProto{
				Name: &words[0], InputType: new("." + pkg + "." + words[1]), OutputType: new("." + pkg + "." + words[2]), ServerStreaming: new(len(words) > 3),
			})
		}
		d, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
		if err == nil {
			err = protoregistry.GlobalFiles.RegisterFile(d)
		}
		if err != nil {
			panic(err) // the tables above are wrong
		}
		return d.Services().Get(0)
	})
}

func fileOf(m proto.Message) string { return m.ProtoReflect().Descriptor().ParentFile().Path() }

// message accesses the fields of a dynamic message by name.
type message struct{ protoreflect.Message }

func (m message) field(name protoreflect.Name) protoreflect.FieldDescriptor {
	return m.Descriptor().Fields().ByName(name)
}
func (m message) bytes(name protoreflect.Name) []byte { return m.Get(m.field(name)).Bytes() }
func (m message) text(name protoreflect.Name) string  { return string(m.bytes(name)) }
func (m message) number(name protoreflect.Name) int64 { return m.Get(m.field(name)).Int() }
func (m message) part(name protoreflect.Name) message {
	return message{m.Mutable(m.field(name)).Message()}
}
func (m message) setText(name protoreflect.Name, v string) {
	m.Set(m.field(name), protoreflect.ValueOfBytes([]byte(v)))
}
func (m message) setNumber(name protoreflect.Name, v int64) {
	m.Set(m.field(name), protoreflect.ValueOfInt64(v))
}
func (m message) setPart(name protoreflect.Name, v proto.Message) {
	m.Set(m.field(name), protoreflect.ValueOfMessage(v.ProtoReflect()))
}

// dynamicCall is a call of a method with dynamic messages.
type dynamicCall struct {
	call
	req, resp message
	// send sends resp with the header for a revision. Only a method with a stream of responses calls it.
	send func(kv.Revision) error
}

// dynamicHandlers has a handler for each method of a service. A handler fills in the response, except its header.
type dynamicHandlers map[protoreflect.Name]func(context.Context, dynamicCall) error

// registerDynamic registers a service whose messages are dynamic.
func registerDynamic(r registrar, service protoreflect.ServiceDescriptor, handlers dynamicHandlers) {
	desc := &grpc.ServiceDesc{ServiceName: string(service.FullName()), Metadata: service.ParentFile().Path()}
	for name, handle := range handlers {
		m := service.Methods().ByName(name)
		desc.Streams = append(desc.Streams, grpc.StreamDesc{StreamName: string(name), ServerStreams: m.IsStreamingServer(), Handler: func(_ any, st grpc.ServerStream) error {
			req, resp := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
			if err := st.RecvMsg(req); err != nil {
				return err
			}
			c := dynamicCall{callOf(st.Context()), message{req}, message{resp}, func(rev kv.Revision) error {
				message{resp}.setPart("header", r.header(rev))
				return st.SendMsg(resp)
			}}
			if err := handle(st.Context(), c); err != nil || m.IsStreamingServer() {
				return err
			}
			return c.send(c.Revision)
		}})
	}
	r.RegisterService(desc, nil)
}
