//go:build kube

package kubetest

import "strings"

// installLastRelease installs the chart and the image of the last release.
func (r *release) installLastRelease(values string) {
	r.run(strings.Replace(deploy(values), "deploy/helm", "/opt/bin/last/deploy/helm", 1) + "--wait --wait-for-jobs")
	r.connect()
	r.expectMembers(3)
}

// upgradeUnderLoad upgrades the release. Its client keeps its address and its credentials.
func (r *release) upgradeUnderLoad(values string) {
	r.underLoad(func() {
		r.run(deploy(values) + "--wait --wait-for-jobs")
		r.expectMembers(3)
	})
}

// upgradeOpen keeps an open cluster open, and turns secure on later. Then its hook meets nodes without TLS.
func upgradeOpen(r *release) {
	r.installLastRelease("")
	r.refuses(deploy(""), "would lock out the clients", "secure=false,insecure=true")
	r.refuses("helm upgrade sett deploy/helm/sett --reuse-values", "secure=false,insecure=true")
	r.upgradeUnderLoad(open)

	r.install(3, "secure: true, insecure: false")
	r.expectTokenRequired()
	r.expectAllWrites()

	r.loseVolumes(0, 1, 2)
	r.run(deploy(""))
	r.expectWaiting(0, 1, 2)
}

func upgradeWithTokens(r *release) {
	r.installLastRelease("auth: {enabled: true}")
	r.refuses(deploy(""), "auth.enabled=false", "secure=false,auth.existingSecret=sett-admin")
	r.refuses(deploy("auth: {enabled: false}"), "would lock out the clients")
	r.upgradeUnderLoad("secure: false, auth: {enabled: false, existingSecret: sett-admin}")
	r.expectTokenRequired()
	r.scale(1)
}

func upgradeWithTokensAndTLS(r *release) {
	r.installLastRelease("auth: {enabled: true}, tls: {enabled: true}")
	r.upgradeUnderLoad("auth: {enabled: false}")
	r.expectTokenRequired()
}
