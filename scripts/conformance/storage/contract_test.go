package storage

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"k8s.io/apiserver/pkg/features"
	contract "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/util/feature"
	gates "k8s.io/component-base/featuregate/testing"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// TestContract runs the contract with lists that are streamed, and with lists that come in pages.
func TestContract(t *testing.T) {
	for _, streamed := range []bool{true, false} {
		t.Run(fmt.Sprint("streamed=", streamed), func(t *testing.T) {
			gates.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate, features.EtcdRangeStream, streamed)
			c := rig.Start(t, 1)
			// It watches from revision 1, so it must run before any compaction.
			t.Run("WatchSemantics", func(t *testing.T) { contract.RunWatchSemantics(t.Context(), t, open(t, c)) })
			for _, name := range slices.Sorted(maps.Keys(clauses(t, nil))) {
				t.Run(name, func(t *testing.T) { clauses(t, open(t, c))[name]() })
			}
		})
	}
}

// clauses returns the tests of the contract that concern the store, and not the cache above it or the repair of objects.
func clauses(t *testing.T, s *store) map[string]func() {
	ctx := t.Context()
	return map[string]func(){
		"ClusterScopedWatch":                         func() { contract.RunTestClusterScopedWatch(ctx, t, s) },
		"CompactRevision":                            func() { contract.RunTestCompactRevision(ctx, t, s, s.advance, s.compact) },
		"ConditionalDelete":                          func() { contract.RunTestConditionalDelete(ctx, t, s) },
		"ConsistentList":                             func() { contract.RunTestConsistentList(ctx, t, s, s.advance, false, true, false) },
		"Create":                                     func() { contract.RunTestCreate(ctx, t, s, s.checkStored) },
		"CreateWithKeyExist":                         func() { contract.RunTestCreateWithKeyExist(ctx, t, s) },
		"CreateWithTTL":                              func() { contract.RunTestCreateWithTTL(ctx, t, s) },
		"DelayedWatchDelivery":                       func() { contract.RunTestDelayedWatchDelivery(ctx, t, s) },
		"DeleteTriggerWatch":                         func() { contract.RunTestDeleteTriggerWatch(ctx, t, s) },
		"DeleteWithConflict":                         func() { contract.RunTestDeleteWithConflict(ctx, t, s) },
		"DeleteWithSuggestion":                       func() { contract.RunTestDeleteWithSuggestion(ctx, t, s) },
		"DeleteWithSuggestionAndConflict":            func() { contract.RunTestDeleteWithSuggestionAndConflict(ctx, t, s) },
		"DeleteWithSuggestionOfDeletedObject":        func() { contract.RunTestDeleteWithSuggestionOfDeletedObject(ctx, t, s) },
		"Get":                                        func() { contract.RunTestGet(ctx, t, s) },
		"GetListNonRecursive":                        func() { contract.RunTestGetListNonRecursive(ctx, t, s.advance, s) },
		"GetListRecursivePrefix":                     func() { contract.RunTestGetListRecursivePrefix(ctx, t, s) },
		"GuaranteedUpdate":                           func() { contract.RunTestGuaranteedUpdate(ctx, t, s, s.checkStored) },
		"GuaranteedUpdateChecksStoredData":           func() { contract.RunTestGuaranteedUpdateChecksStoredData(ctx, t, s) },
		"GuaranteedUpdateWithConflict":               func() { contract.RunTestGuaranteedUpdateWithConflict(ctx, t, s) },
		"GuaranteedUpdateWithSuggestionAndConflict":  func() { contract.RunTestGuaranteedUpdateWithSuggestionAndConflict(ctx, t, s) },
		"GuaranteedUpdateWithTTL":                    func() { contract.RunTestGuaranteedUpdateWithTTL(ctx, t, s) },
		"KeySchema":                                  func() { contract.RunTestKeySchema(ctx, t, s) },
		"List":                                       func() { contract.RunTestList(ctx, t, s, s.compact, false, s.lists) },
		"ListContinuation":                           func() { contract.RunTestListContinuation(ctx, t, s, s.checkReads) },
		"ListContinuationWithFilter":                 func() { contract.RunTestListContinuationWithFilter(ctx, t, s, s.checkReads) },
		"ListInconsistentContinuation":               func() { contract.RunTestListInconsistentContinuation(ctx, t, s, s.compact) },
		"ListPaginationRareObject":                   func() { contract.RunTestListPaginationRareObject(ctx, t, s, s.checkReads) },
		"ListPaging":                                 func() { contract.RunTestListPaging(ctx, t, s) },
		"ListResourceVersionMatch":                   func() { contract.RunTestListResourceVersionMatch(ctx, t, s) },
		"NamespaceScopedList":                        func() { contract.RunTestNamespaceScopedList(ctx, t, s) },
		"NamespaceScopedWatch":                       func() { contract.RunTestNamespaceScopedWatch(ctx, t, s) },
		"PreconditionalDeleteWithOnlySuggestionPass": func() { contract.RunTestPreconditionalDeleteWithOnlySuggestionPass(ctx, t, s) },
		"PreconditionalDeleteWithSuggestion":         func() { contract.RunTestPreconditionalDeleteWithSuggestion(ctx, t, s) },
		"ProgressNotify":                             func() { contract.RunOptionalTestProgressNotify(ctx, t, s, s.advance) },
		"SendInitialEventsBackwardCompatibility":     func() { contract.RunSendInitialEventsBackwardCompatibility(ctx, t, s) },
		"Stats":                                      func() { contract.RunTestStats(ctx, t, s, s.codec, s.encryption, false) },
		"TransformationFailure":                      func() { contract.RunTestTransformationFailure(ctx, t, s) },
		"UnconditionalDelete":                        func() { contract.RunTestUnconditionalDelete(ctx, t, s) },
		"ValidateDeletionWithOnlySuggestionValid":    func() { contract.RunTestValidateDeletionWithOnlySuggestionValid(ctx, t, s) },
		"ValidateDeletionWithSuggestion":             func() { contract.RunTestValidateDeletionWithSuggestion(ctx, t, s) },
		"Watch":                                      func() { contract.RunTestWatch(ctx, t, s) },
		"WatchContextCancel":                         func() { contract.RunTestWatchContextCancel(ctx, t, s) },
		"WatchDeleteEventObjectHaveLatestRV":         func() { contract.RunTestWatchDeleteEventObjectHaveLatestRV(ctx, t, s) },
		"WatchDispatchBookmarkEvents":                func() { contract.RunTestWatchDispatchBookmarkEvents(ctx, t, s, false) },
		"WatchError":                                 func() { contract.RunTestWatchError(ctx, t, s) },
		"WatchErrorIsBlockingFurtherEvents":          func() { contract.RunWatchErrorIsBlockingFurtherEvents(ctx, t, s) },
		"WatchFromNonZero":                           func() { contract.RunTestWatchFromNonZero(ctx, t, s) },
		"WatchFromZero":                              func() { contract.RunTestWatchFromZero(ctx, t, s, s.compact) },
		"WatchInitializationSignal":                  func() { contract.RunTestWatchInitializationSignal(ctx, t, s) },
		"WatchListMatchSingle":                       func() { contract.RunWatchListMatchSingle(ctx, t, s) },
		"WatchSemanticInitialEventsExtended":         func() { contract.RunWatchSemanticInitialEventsExtended(ctx, t, s) },
		"WatcherTimeout":                             func() { contract.RunTestWatcherTimeout(ctx, t, s) },
	}
}
