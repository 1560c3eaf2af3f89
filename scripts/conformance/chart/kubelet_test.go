//go:build chart

package chart

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"
	"k8s.io/kubernetes/third_party/forked/golang/expansion"
)

// kubelet runs the pods of a release as Docker containers. It supports only what the chart uses: one container, variables,
// volumes, the security context, the memory limit, HTTP probes and a preStop sleep. Each pod gets an address that no pod had before.
type kubelet struct {
	*release
	network *network
	image   string
	dir     string

	// cache has the pods and the Services.
	cache informers.SharedInformerFactory
	// pending has the names of pods that find no machine.
	pending sync.Map
	// restarts counts the containers that ended without being asked to, or failed their liveness probe.
	restarts atomic.Int64
}

const syncEvery = 250 * time.Millisecond

func (k *kubelet) podAPI() typed.PodInterface { return k.api.CoreV1().Pods(k.namespace) }

// pods returns the pods as the kubelet has last seen them.
func (k *kubelet) pods() []*core.Pod {
	list, _ := k.cache.Core().V1().Pods().Lister().List(labels.Everything()) // a cache never fails
	return list
}

// pause waits for d, and returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func (k *kubelet) run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	workers.Go(func() {
		for pause(ctx, 3*time.Second) {
			for _, pod := range k.pods() {
				k.collectGarbage(ctx, pod)
			}
		}
	})
	for started := map[types.UID]bool{}; pause(ctx, syncEvery); {
		for _, pod := range k.pods() {
			if _, pending := k.pending.Load(pod.Name); !pending && !started[pod.UID] {
				started[pod.UID] = true
				workers.Go(func() { (&worker{kubelet: k, pod: pod, ip: k.network.nextIP()}).run(ctx) })
			}
		}
	}
}

// collectGarbage deletes a pod whose owner is gone.
func (k *kubelet) collectGarbage(ctx context.Context, pod *core.Pod) {
	owner := meta.GetControllerOf(pod)
	if owner == nil || pod.DeletionTimestamp != nil {
		return
	}
	var found meta.Object
	var err error
	if owner.Kind == "Job" {
		found, err = k.api.BatchV1().Jobs(k.namespace).Get(ctx, owner.Name, meta.GetOptions{})
	} else {
		found, err = k.api.AppsV1().StatefulSets(k.namespace).Get(ctx, owner.Name, meta.GetOptions{})
	}
	if apierrors.IsNotFound(err) || err == nil && found.GetUID() != owner.UID {
		_ = k.podAPI().Delete(ctx, pod.Name, *meta.NewPreconditionDeleteOptions(string(pod.UID))) // or in the next round
	}
}

// worker runs one pod.
type worker struct {
	*kubelet
	pod *core.Pod
	ip  string
	log bytes.Buffer
}

// containerName returns the name of a pod's container in Docker.
func containerName(pod *core.Pod) string { return "sett-chart-" + string(pod.UID) }

func (w *worker) docker(args ...string) {
	_ = exec.Command("docker", append(args, containerName(w.pod))...).Run() // the container may have ended
}

// deleted reports whether the pod was asked to end.
func (w *worker) deleted() bool {
	return !slices.ContainsFunc(w.pods(), func(p *core.Pod) bool { return p.UID == w.pod.UID && p.DeletionTimestamp == nil })
}

func (w *worker) run(ctx context.Context) {
	binding := &core.Binding{ObjectMeta: meta.ObjectMeta{Name: w.pod.Name, UID: w.pod.UID}, Target: core.ObjectReference{Name: "machine"}}
	if w.podAPI().Bind(ctx, binding, meta.CreateOptions{}) != nil {
		return // it was deleted
	}
	phase := core.PodRunning
	for ; ctx.Err() == nil && !w.deleted(); pause(ctx, time.Second) {
		if phase != core.PodRunning {
			continue
		}
		args, err := w.dockerRun(ctx)
		if err == nil {
			w.report(ctx, phase, false)
			err = w.runContainer(ctx, args)
			if w.pod.Spec.RestartPolicy == core.RestartPolicyNever {
				phase = map[bool]core.PodPhase{true: core.PodSucceeded, false: core.PodFailed}[err == nil]
			} else if ctx.Err() == nil && !w.deleted() {
				w.restarts.Add(1)
			}
			w.report(ctx, phase, false)
		}
		fmt.Fprintln(&w.log, "kubelet: ended:", err)
	}
	_ = w.podAPI().Delete(ctx, w.pod.Name, meta.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: meta.NewUIDPreconditions(string(w.pod.UID))})
	<-ctx.Done()
	if out := w.log.Bytes(); w.t.Failed() || os.Getenv("CHART_LOGS") != "" {
		w.t.Logf("%s at %s:\n%s", w.pod.Name, w.ip, out[max(0, len(out)-4000):])
	}
}

// report writes the status of the pod.
func (w *worker) report(ctx context.Context, phase core.PodPhase, ready bool) {
	for ctx.Err() == nil {
		pod, err := w.podAPI().Get(ctx, w.pod.Name, meta.GetOptions{})
		if apierrors.IsNotFound(err) || err == nil && pod.UID != w.pod.UID {
			return
		}
		if err != nil {
			continue
		}
		pod.Status.Phase, pod.Status.PodIP = phase, w.ip
		status := map[bool]core.ConditionStatus{true: core.ConditionTrue, false: core.ConditionFalse}[ready]
		podutil.UpdatePodCondition(&pod.Status, &core.PodCondition{Type: core.PodReady, Status: status})
		if _, err = w.podAPI().UpdateStatus(ctx, pod, meta.UpdateOptions{}); !apierrors.IsConflict(err) {
			return
		}
	}
}

// runContainer runs the container until it ends, and probes it meanwhile.
func (w *worker) runContainer(ctx context.Context, args []string) error {
	cmd := exec.Command("docker", args...)
	cmd.Stdout, cmd.Stderr = &w.log, &w.log
	if err := cmd.Start(); err != nil {
		return err
	}
	running, ended := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer ended()
	c := &w.pod.Spec.Containers[0]
	wg.Go(func() { w.probe(running, c.ReadinessProbe, func(ok bool) { w.report(ctx, core.PodRunning, ok) }) })
	wg.Go(func() {
		w.probe(running, c.LivenessProbe, func(ok bool) {
			if !ok {
				w.docker("kill")
			}
		})
	})
	wg.Go(func() {
		for pause(running, syncEvery) {
			switch grace := *w.pod.Spec.TerminationGracePeriodSeconds; {
			case ctx.Err() != nil:
				w.docker("kill")
			case w.deleted():
				if c.Lifecycle != nil {
					grace -= c.Lifecycle.PreStop.Sleep.Seconds
					pause(ctx, seconds(c.Lifecycle.PreStop.Sleep.Seconds))
				}
				w.docker("stop", "-t", strconv.FormatInt(grace, 10))
			}
		}
	})
	return cmd.Wait()
}

func seconds[N int32 | int64](n N) time.Duration { return time.Duration(n) * time.Second }

// probe calls changed after a success that follows a failure, and when the failures reach their threshold.
func (w *worker) probe(ctx context.Context, p *core.Probe, changed func(ok bool)) {
	if p == nil {
		return
	}
	url := fmt.Sprintf("http://%s:%d%s", w.ip, containerPort(w.pod, p.HTTPGet.Port), p.HTTPGet.Path)
	client := http.Client{Timeout: seconds(p.TimeoutSeconds), Transport: &http.Transport{DisableKeepAlives: true}}
	for ok, failures := false, int32(0); pause(ctx, seconds(p.PeriodSeconds)); {
		resp, err := client.Get(url)
		if err == nil {
			_ = resp.Body.Close()
		}
		if err == nil && resp.StatusCode == http.StatusOK {
			if failures = 0; !ok {
				ok = true
				changed(ok)
			}
		} else if failures++; failures == p.FailureThreshold {
			ok = false
			changed(ok)
		}
	}
}

// dockerRun returns the arguments of docker that run the pod. It fails if a secret or a claim is missing.
func (w *worker) dockerRun(ctx context.Context) ([]string, error) {
	c, user := &w.pod.Spec.Containers[0], w.pod.Spec.SecurityContext
	if c.Image != w.image {
		return nil, errors.New("there is no image " + c.Image)
	}
	args := []string{
		"run", "--rm", "--no-healthcheck", "--name", containerName(w.pod), "--hostname", w.pod.Name, "--network", w.network.name, "--ip", w.ip,
		"--volume", w.network.resolvConf + ":/etc/resolv.conf:ro", "--memory", fmt.Sprint(c.Resources.Limits.Memory().Value()),
		"--user", fmt.Sprintf("%d:%d", *user.RunAsUser, *user.RunAsGroup), "--group-add", fmt.Sprint(*user.FSGroup),
		fmt.Sprint("--read-only=", *c.SecurityContext.ReadOnlyRootFilesystem),
		"--security-opt", fmt.Sprint("no-new-privileges:", !*c.SecurityContext.AllowPrivilegeEscalation),
	}
	for _, capability := range c.SecurityContext.Capabilities.Drop {
		args = append(args, "--cap-drop", string(capability))
	}
	env, err := w.environment(ctx, c)
	if err != nil {
		return nil, err
	}
	for variable, value := range env {
		args = append(args, "--env", variable+"="+value)
	}
	for _, m := range c.VolumeMounts {
		i := slices.IndexFunc(w.pod.Spec.Volumes, func(v core.Volume) bool { return v.Name == m.Name })
		dir, err := w.volume(ctx, &w.pod.Spec.Volumes[i])
		if err != nil {
			return nil, err
		}
		args = append(args, "--mount", fmt.Sprintf("type=bind,source=%s,target=%s,readonly=%t", dir, m.MountPath, m.ReadOnly))
	}
	return slices.Concat(args, []string{c.Image}, c.Args), nil
}

func (w *worker) environment(ctx context.Context, c *core.Container) (map[string]string, error) {
	env := map[string]string{}
	for _, e := range c.Env {
		switch from := e.ValueFrom; {
		case from == nil:
			env[e.Name] = expansion.Expand(e.Value, expansion.MappingFuncFor(env))
		case from.FieldRef != nil && from.FieldRef.FieldPath == "metadata.name":
			env[e.Name] = w.pod.Name
		default:
			ref := from.SecretKeyRef
			secret, err := w.api.CoreV1().Secrets(w.namespace).Get(ctx, ref.Name, meta.GetOptions{})
			if err == nil {
				env[e.Name] = string(secret.Data[ref.Key])
			} else if !apierrors.IsNotFound(err) || ref.Optional == nil || !*ref.Optional {
				return nil, err
			}
		}
	}
	return env, nil
}

// volume fills the directory of a volume and returns it. As in Kubernetes, root owns it, and the pod's fsGroup may write to it.
func (w *worker) volume(ctx context.Context, v *core.Volume) (string, error) {
	api, dir, files := w.api.CoreV1(), filepath.Join(w.dir, string(w.pod.UID), v.Name), map[string][]byte{}
	switch {
	case v.PersistentVolumeClaim != nil:
		claim, err := api.PersistentVolumeClaims(w.namespace).Get(ctx, v.PersistentVolumeClaim.ClaimName, meta.GetOptions{})
		if err != nil {
			return "", err
		}
		dir = filepath.Join(w.dir, string(claim.UID))
	case v.ConfigMap != nil:
		m, err := api.ConfigMaps(w.namespace).Get(ctx, v.ConfigMap.Name, meta.GetOptions{})
		if err != nil {
			return "", err
		}
		for key, text := range m.Data {
			files[key] = []byte(text)
		}
	case v.Secret != nil:
		s, err := api.Secrets(w.namespace).Get(ctx, v.Secret.SecretName, meta.GetOptions{})
		if err != nil {
			return "", err
		}
		if v.Secret.Items == nil {
			files = s.Data
		}
		for _, item := range v.Secret.Items {
			files[item.Path] = s.Data[item.Key]
		}
	}
	err := errors.Join(os.MkdirAll(dir, 0o700), os.Chown(dir, 0, int(*w.pod.Spec.SecurityContext.FSGroup)), os.Chmod(dir, os.ModeSetgid|0o775))
	for file, data := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, file), data, 0o644))
	}
	return dir, err
}
