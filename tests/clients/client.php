<?php
// Calls a `dev` cluster through the client that OpenAPI Generator has written, as docs/guides/other-languages.md describes.
// Usage: php client.php CLIENT_FOLDER, with the variables EU_EDGE, US_EDGE and API_KEY.

declare(strict_types=1);

use GuzzleHttp\Client;
use OpenAPI\Client\Api\{BackendsApi, ItemsApi, PersonApi, RecommendationsApi};
use OpenAPI\Client\Model\{AttributeCondition, Event, Filter, Item, PatchItemRequest, PutConsentRequest};
use OpenAPI\Client\Model\{CreateTokenRequest, ErrorBody, RecommendRequest, RecordEventsRequest, SkuDetails};
use OpenAPI\Client\{ApiException, Configuration};

require 'GuzzleHttp/autoload.php';
spl_autoload_register(function (string $class) use ($argv): void {
    $file = strtr($class, ['OpenAPI\\Client' => "$argv[1]/lib", '\\' => '/']) . '.php';
    if (is_file($file)) {
        require $file;
    }
});

// In the order of their names, as the cluster returns them.
const ATTRIBUTES = [
    'colors' => ['green', 'sand'],
    'minutes' => 42,
    'none' => [],
    'price' => 19.9,
    'size' => '042',
    'stock' => 0,
];

function expectSame(mixed $expected, mixed $actual, string $subject): void
{
    if ($expected !== $actual) {
        throw new RuntimeException("$subject is " . json_encode($actual) . ', not ' . json_encode($expected));
    }
}

function expectFailure(int $status, callable $call): ApiException
{
    try {
        $call();
    } catch (ApiException $failure) {
        expectSame($status, $failure->getCode(), "the status of {$failure->getResponseBody()}");
        return $failure;
    }
    throw new RuntimeException("the call succeeded, and did not get $status");
}

function connectApi(string $class, string $edge, string $secret, bool $followsRedirects = false): object
{
    $http = new Client(['allow_redirects' => $followsRedirects, 'timeout' => 60]);
    return new $class($http, (new Configuration())->setHost($edge)->setAccessToken($secret));
}

/** Returns the token of an adult who lives in Germany. */
function mintToken(string $user): string
{
    $backend = connectApi(BackendsApi::class, getenv('EU_EDGE'), getenv('API_KEY'));
    $request = new CreateTokenRequest();
    return $backend->createToken($user, 'DE', '18+', create_token_request: $request)->getToken();
}

function buildViewRequest(): RecordEventsRequest
{
    return new RecordEventsRequest(['events' => [new Event(['id' => 'e-1', 'item' => 'tent', 'kind' => 'view'])]]);
}

function checkItemsKeepTheirAttributes(): void
{
    $catalog = connectApi(ItemsApi::class, getenv('EU_EDGE'), getenv('API_KEY'));
    $catalog->putItems([
        new Item(['item' => 'tent', 'title' => 'Tent', 'attributes' => ATTRIBUTES]),
        new Item([
            'item' => 'stove',
            'title' => 'Stove',
            'attributes' => ['fuel' => 'gas', 'price' => 80],
            'skus' => ['stove-xl'],
            'sku_details' => ['stove-xl' => new SkuDetails(['attributes' => ['price' => 95.5]])],
        ]),
    ]);

    expectSame(ATTRIBUTES, $catalog->getItem('tent')->getAttributes(), 'the map of the tent');
    $sku = $catalog->getItem('stove')->getSkuDetails()['stove-xl'];
    expectSame(['price' => 95.5], $sku->getAttributes(), 'the map of the SKU');
}

function checkPatchChangesOnlyWhatItNames(): void
{
    $catalog = connectApi(ItemsApi::class, getenv('EU_EDGE'), getenv('API_KEY'));
    $patch = new PatchItemRequest(['attributes' => ['fuel' => null, 'watts' => 2600]]);
    $catalog->patchItem('stove', patch_item_request: $patch);

    $stove = $catalog->getItem('stove');
    expectSame(['price' => 80, 'watts' => 2600], $stove->getAttributes(), 'the changed map');
    expectSame(['stove-xl'], $stove->getSkus(), 'the list of SKUs');
}

function checkRecommendationsBringAttributes(): void
{
    $catalog = connectApi(ItemsApi::class, getenv('EU_EDGE'), getenv('API_KEY'));
    $written = $catalog->patchItem('tent', patch_item_request: new PatchItemRequest(['available' => true]));
    $request = new RecommendRequest([
        'include' => array_keys(ATTRIBUTES),
        'filter' => new Filter(['attributes' => ['price' => new AttributeCondition(['max' => 20])]]),
        'revision' => $written->getRevision(),
    ]);

    $api = connectApi(RecommendationsApi::class, getenv('EU_EDGE'), getenv('API_KEY'));
    $items = $api->recommend(x_user: 'anna', x_user_home: 'DE', recommend_request: $request)->getItems();
    expectSame(1, count($items), 'the number of cheap items');
    expectSame(ATTRIBUTES, $items[0]->getAttributes(), 'the map of the recommended item');
}

function checkRedirectNamesListedEdge(): void
{
    $token = mintToken('ben');
    $abroad = connectApi(RecommendationsApi::class, getenv('US_EDGE'), $token);
    $redirect = $abroad->recordEvents(record_events_request: buildViewRequest());
    expectSame(ErrorBody::class, $redirect::class, 'the type of the redirect');
    $edge = $redirect->getHomeEdge();
    expectSame(getenv('EU_EDGE'), $edge, 'the target of the redirect');
    $listed = array_map(fn ($entry) => $entry->getUrl(), $abroad->listEdges()->getEdges());
    expectSame(true, in_array($edge, $listed, true), 'its presence among the edges');

    $home = connectApi(RecommendationsApi::class, $edge, $token);
    expectSame(1, $home->recordEvents(record_events_request: buildViewRequest())->getAccepted(), 'accepted');
}

function checkFollowedRedirectStillNamesHome(): void
{
    $abroad = connectApi(RecommendationsApi::class, getenv('US_EDGE'), mintToken('ben'), followsRedirects: true);
    $view = buildViewRequest();
    $failure = expectFailure(401, fn () => $abroad->recordEvents(record_events_request: $view));
    expectSame(getenv('EU_EDGE'), $failure->getResponseObject()->getHomeEdge(), 'home_edge of the failure');

    $result = $abroad->recommend(recommend_request: new RecommendRequest());
    $view->getEvents()[0]->setLogId($result->getDecision()->getLogId());
    $failure = expectFailure(401, fn () => $abroad->recordEvents(record_events_request: $view));
    expectSame(getenv('EU_EDGE'), $failure->getResponseObject()->getHomeEdge(), 'home_edge of a view that lost its token');
}

function checkUserConsentsExportsAndErases(): void
{
    $token = mintToken('clara');
    $person = connectApi(PersonApi::class, getenv('EU_EDGE'), $token);
    $receipt = $person->putConsent(put_consent_request: new PutConsentRequest(['consent' => 'granted']))->getReceipt();
    expectSame(true, is_string($receipt), 'the presence of a receipt');

    $home = connectApi(RecommendationsApi::class, getenv('EU_EDGE'), $token);
    $view = buildViewRequest()->setReceipt($receipt);
    $written = $home->recordEvents(record_events_request: $view);
    expectSame('linked@eu', $written->getStored(), 'stored');
    expectSame(1, $home->recordEvents(record_events_request: $view)->getDuplicates(), 'duplicates');

    $abroad = connectApi(RecommendationsApi::class, getenv('US_EDGE'), $token);
    $request = new RecommendRequest(['receipt' => $receipt, 'revision' => $written->getRevision()]);
    $result = $abroad->recommend(recommend_request: $request);
    expectSame('profile_std', $result->getDecision()->getVariant(), 'the variant');
    expectSame(getenv('EU_EDGE'), $result->getHomeEdge(), 'home_edge');

    expectSame('tent', $person->export()->getEvents()[0]->getItem(), 'the exported item');
    $erasure = $person->erase()->getId();
    expectSame($erasure, $person->getErasure($erasure)->getId(), 'the id of the erasure');
}

function checkErrorNamesItsField(): void
{
    $api = connectApi(RecommendationsApi::class, getenv('EU_EDGE'), mintToken('anna'));
    $failure = expectFailure(400, fn () => $api->recommend(recommend_request: new RecommendRequest(['purpose' => 'x'])));
    $error = $failure->getResponseObject()->getError();
    expectSame('invalid', $error->getKind(), 'the kind');
    expectSame('purpose', $error->getField(), 'the field');
}

// The first check fills the catalog for the others.
checkItemsKeepTheirAttributes();
checkPatchChangesOnlyWhatItNames();
checkRecommendationsBringAttributes();
checkRedirectNamesListedEdge();
checkFollowedRedirectStillNamesHome();
checkUserConsentsExportsAndErases();
checkErrorNamesItsField();
echo "the generated PHP client works\n";
