//! The names that programs and languages give to columns.
//!
//! All words are folded: lower case, no accents, only letters and digits. An earlier word beats a later one.
//! The whole names that shop programs use in other languages are in `languages/`.

use self::NamePattern::{Exact, Pair};
use super::ColumnRole::{self, *};

/// A set of names. Each text is a list of words.
pub(super) enum NamePattern {
    Exact(&'static str),
    /// A word of the first list and one of the second, in any order: `customer id`, `id du client`.
    Pair(&'static str, &'static str),
}

pub(super) type Vocabulary = &'static [(ColumnRole, &'static [NamePattern])];

const TIME_UNITS: &str = "ms milliseconds sec secs seconds min mins minutes";
const PEOPLE: &str = "person user customer cust member buyer reviewer reader listener viewer shopper subscriber \
    player student learner kunde kunden nutzer benutzer mitglieds client cliente utilisateur usuario utente klant \
    gebruiker kund asiakas klient klienta uzytkownika zakaznik zakaznika musteri kullanici клиент клиента \
    пользователь пользователя покупатель 用户 客户 会员 顧客 会員 ユーザー 고객 사용자 회원 visitor profile contact account";
pub(super) const ITEMS: &str = "item product prod article artikel produkt produit producto produto articulo \
    articolo prodotto artigo produktu vare tuote urun товар товара 商品 产品 物品 アイテム 상품 movie film book buch livre \
    libro pelicula song track video anime game recipe course business news post content listing offer goods \
    episode show album artist joke hotel restaurant venue place beer wine lineitem";
const IDS: &str = "id ids no nr number num nummer numero numer n code codigo codice cod kod kodu cislo key ref \
    reference referencia identifier identifiant uuid idx код номер 编号 编码 番号 コード 번호 코드";
const NAMES: &str = "title name titel bezeichnung nom titre libelle nombre titulo nome titolo naam namn navn nazwa \
    nazev adi название наименование 名称 名 명";
const TITLES: &str = "title titel titre titulo titolo tytul primarytitle headline bezeichnung designation libelle \
    название наименование 标题 タイトル";
const DESCRIPTIONS: &str =
    "description beschreibung descripcion descrizione descricao omschrijving";
const ITEM_CODES: &str = "sku lineitemsku variantsku itemsku productsku sellersku skuid tisku stockcode asin \
    parentasin isbn isbn13 isbn10 artnr артикул ean gtin upc barcode iid tconst imdbid";
const ORDERS: &str = "order invoice transaction purchase receipt sale bestell bestellung auftrags rechnungs beleg \
    commande facture achat pedido factura compra ordine bestel zamowienia objednavky siparis заказа 订单 注文 주문 \
    ordered purchased bought bestellt kauf verkaufs amazonorder";
const SHOPS: &str = "store shop subshop storeview storefront website site saleschannel marketplace branch \
    purchasepoint filiale mandant verkaufskanal boutique magasin tienda negozio loja winkel sklep магазин 店铺 店舗";
const TIMES: &str =
    "timestamp datetime date datum fecha data дата time zeit ts at on am 时间 日期 日時 日";
pub(crate) const COUNTRIES: &str =
    "countrycode country land pays pais paese kraj ulke страна 国家 国";
pub(crate) const ADDRESSES: &str =
    "home user customer billing billingaddress rechnungs shipping shippingaddress ship liefer";
const RATINGS: &str = "rating ratings stars overall bewertung sterne valoracion calificacion puntuacion \
    valutazione avaliacao beoordeling waardering betyg ocena hodnoceni puan оценка рейтинг 评分 評価 평점";
const CATEGORIES: &str = "category categories genres genre kategorie kategorien warengruppe categorie categoria \
    categorias kategoria kategori категория 分类 类别 カテゴリ 카테고리";

pub(crate) const SIZES: &str = "size sizes große grosse groesse taille talla taglia maat";
pub(crate) const COLORS: &str = "color colour colors colours farbe couleur colore kleur";
/// Words between the two parts of a name.
pub(super) const LINKS: [&str; 9] = ["", "de", "du", "d", "del", "do", "da", "di", "of"];
/// Fields whose children describe the record itself.
pub(super) const CONTAINERS: &str = "properties eventproperties eventparams params data eventdata customdata \
    payload ecommerce attributes fields source node facts consent event events batch order orders detail";
/// Fields of an item whose children describe it, except for their own id, name and type.
pub(super) const ITEM_PARTS: &str = "offer offers param pricing inventory stock availability status details meta \
    metadata restrictions control mediagroup";
/// Fields that hold the value of their parent, as in `price.amount` and `title.en`.
pub(super) const VALUE_FIELDS: &str =
    "value amount text rendered en enus engb de dede fr frfr es it nl pl pt ru ja";
/// Names of age limits, whatever their values.
pub(crate) const AGE_LIMITS: &str = "minage minimumage agelimit requiredage fsk usk pegi";
/// Names that stand for an age limit only above labels such as `PG-13`.
pub(super) const AGE_LABELS: &str = "rating rated certificate certification mediarating";
/// Lists that hold one event in each element, beside those named after [`ITEMS`].
pub(super) const EVENT_LISTS: &str =
    "line orderitem orderline position event batch order rating review interaction";
/// Names that count only if the values fit the role.
pub(crate) const VAGUE_NAMES: &str = "type typ tipo art name action activity status state note nota voto rate score \
    value eventvalue label data day created published visibility region productstatus itemstatus \
    publicationstatus privacy access public";
/// Names of the sum of one line, or of a whole order.
pub(crate) const VAGUE_TOTALS: &str =
    "totalprice total amount revenue gesamtpreis betrag umsatz montant importe";
/// Names of prices that hold only during a sale.
pub(crate) const SALE_PRICES: &str = "saleprice specialprice";
/// Names of columns that only lists of purchases have.
pub(crate) const PURCHASE_HINTS: &str = "order purchase invoice bought bestell rechnung kauf commande achat pedido \
    compra ordine lineitem transaction quantity qty price preis prix precio prezzo prijs preco amount revenue \
    betrag umsatz montant importe заказ 订单 注文";
/// Names of columns that only lists of plays have.
pub(crate) const PLAY_HINTS: &str = "plays playcount played playtime listen scrobble watched watchtime artist song trackid trackname";

pub(super) const EVENT_NAMES: Vocabulary = &[
    (
        Person,
        &[
            Exact("person sub"),
            Pair(PEOPLE, IDS),
            Exact("user uid kdnr usertoken distinctid externalid customeruser"),
            Pair(PEOPLE, "email emailaddress"),
            Exact(
                "email emailaddress emailadresse billingemail mail courriel correo correoelectronico",
            ),
            Exact(PEOPLE),
            Exact("username benutzername login"),
        ],
    ),
    (
        Item,
        &[
            Pair("product item", "id ids"),
            Exact("sku lineitemsku"),
            Pair(ITEMS, IDS),
            Exact(ITEM_CODES),
            Pair(ITEMS, "sku handle"),
            Exact("variantid objectid objectids targetentityid"),
            Exact(ITEMS),
            Exact("items products"),
            Exact("spotifytrackuri trackuri spotifyepisodeuri"),
        ],
    ),
    (
        Kind,
        &[
            Exact("kind event eventname eventtype eventaction seaction"),
            Pair(
                "action interaction behavior behaviour feedback activity ereignis evenement evento",
                "type name typ tipo",
            ),
            Exact(
                "interaction behavior behaviour ereignis aktion evenement evento accion azione acao actie zdarzenie событие \
            действие 行为 行为类型 action activity type typ tipo art name",
            ),
        ],
    ),
    (
        Rating,
        &[
            Exact(RATINGS),
            Pair(
                "book movie user my your star review overall product item",
                "rating score stars overall",
            ),
            Exact("ratingvalue score note nota voto rate value eventvalue"),
        ],
    ),
    (
        Time,
        &[
            Exact("at timestamp unixreviewtime unixtime derivedtstamp"),
            Pair("event unix occurred", TIMES),
            Pair(ORDERS, TIMES),
            Exact(
                "datetime zeitstempel zeitpunkt horodatage date datum fecha tarih dato дата 日期 日時 日付 날짜 time ts tdat epoch zeit время 时间 时间戳",
            ),
            Pair(
                "created create rated rating review bewertungs viewed view click played watched added original collector paid \
            received sent server",
                TIMES,
            ),
            Exact("collectortstamp data day created when"),
        ],
    ),
    (
        Clock,
        &[Exact("time uhrzeit zeit heure hora ora tijd godzina время 时间 ordertime timeofday")],
    ),
    (
        Title,
        &[
            Exact("mastermetadatatrackname"),
            Pair(ITEMS, NAMES),
            Exact(TITLES),
            Pair(ITEMS, DESCRIPTIONS),
            Exact(
                "item product artikel article produkt produit producto movie film book propertiesname description",
            ),
        ],
    ),
    (EventId, &[Exact("eventid messageid insertid reviewid uuid")]),
    (Order, &[Pair(ORDERS, IDS), Exact("order invoice bestellung commande pedido")]),
    (
        Quantity,
        &[
            Exact(
                "quantity qty menge stuckzahl quantite qte cantidad quantita quantidade aantal antal ilosc количество 数量",
            ),
            Pair("lineitem item product order ordered purchased", "quantity qty"),
        ],
    ),
    (Returned, &[Pair("refunded refund returned return canceled cancelled", "quantity qty menge")]),
    (Remaining, &[Pair("current remaining net", "quantity qty")]),
    (TestOrder, &[Exact("test istest testorder istestorder testmode sandbox issandbox")]),
    (Parent, &[Pair("parent", "lineid lineitemid itemid orderitemid id")]),
    (
        Status,
        &[
            Pair("financial payment zahlungs item", "status"),
            Pair(ORDERS, "status state statut estado stato"),
            Exact("status statut estado stato статус"),
        ],
    ),
    (
        Cancelled,
        &[Exact(
            "cancelledat canceledat cancelled canceled iscancelled iscanceled storniert returned isreturned refunded",
        )],
    ),
    (Shop, &[Pair(SHOPS, IDS), Pair(SHOPS, NAMES), Pair(SHOPS, "url domain"), Exact(SHOPS)]),
    (
        Incognito,
        &[
            Pair("incognito private", "mode session listening play"),
            Exact("incognito isincognito private isprivate isprivatesession"),
        ],
    ),
    (
        Skipped,
        &[Exact("skipped isskipped wasskipped skip isskip reasonend endreasontype endreason")],
    ),
    (
        PlayTime,
        &[
            Pair("played listened watched playduration playtime watchtime", TIME_UNITS),
            Exact("playduration playtime watchtime"),
        ],
    ),
    (
        Length,
        &[
            Pair("duration length runtime", TIME_UNITS),
            Pair("video track media episode song content item", "duration length"),
            Exact("duration length runtime"),
        ],
    ),
    (
        Progress,
        &[
            Exact("progress completion completionrate watchratio playratio portion"),
            Pair(
                "played listened watched viewed complete completed progress",
                "percent percentage pct share",
            ),
        ],
    ),
    (Clicked, &[Exact("clicked click isclick clk label")]),
    (Home, &[Exact("home jurisdiction"), Pair(ADDRESSES, COUNTRIES), Exact(COUNTRIES)]),
    (
        Region,
        &[
            Pair(ADDRESSES, "provincecode statecode province state"),
            Exact("province statecode state region"),
        ],
    ),
    (
        Age,
        &[Exact(
            "ageband age userage customerage agegroup alter edad idade leeftijd wiek возраст 年龄 年齢",
        )],
    ),
    (
        Consent,
        &[Exact(
            "consent personalizationconsent personalisationconsent einwilligung consentement consentimiento",
        )],
    ),
    (Toggle, &[Exact("toggle personalizationtoggle personalisationtoggle")]),
    (SensitiveConsent, &[Exact("sensitiveconsent")]),
    (Advertising, &[Exact("purposesadvertising personalizedadvertising personalisedadvertising")]),
    (
        Notification,
        &[Exact("purposesnotification personalizednotifications personalisednotifications")],
    ),
    (
        Price,
        &[
            Pair("lineitem unit item product", "price unitprice"),
            Exact(
                "priceincltax itemcost einzelpreis stuckpreis prixunitaire preciounitario prezzounitario price preis \
            prix precio prezzo prijs preco цена 单价 価格",
            ),
        ],
    ),
    (
        LineTotal,
        &[
            Pair("lineitem line row item", "totalincltax total subtotal amount revenue"),
            Exact(VAGUE_TOTALS),
        ],
    ),
    (
        Currency,
        &[
            Pair("order lineitem item", "currency currencycode"),
            Exact(
                "currency currencycode currencyisocode wahrung devise moneda moeda valuta waluta валюта",
            ),
        ],
    ),
];

pub(super) const ITEM_NAMES: Vocabulary = &[
    (
        Item,
        &[
            Exact("handle urlhandle handleid producthandle"),
            Pair("item product", "id"),
            Exact("id"),
            Pair(ITEMS, IDS),
            Exact("item"),
            Exact(ITEM_CODES),
            Exact("objectid guid"),
            Exact(IDS),
            Exact(ITEMS),
            Exact("referencenumber jobid"),
        ],
    ),
    (
        Title,
        &[
            Exact(TITLES),
            Pair("item product", NAMES),
            Exact(NAMES),
            Pair(ITEMS, NAMES),
            Exact("originaltitle"),
            Exact(ITEMS),
            Exact(DESCRIPTIONS),
        ],
    ),
    (
        Category,
        &[
            Pair("product item produkt", CATEGORIES),
            Exact("maincategory maincategories maingenre categorymain"),
            Pair(CATEGORIES, "name names path text term"),
            Exact(CATEGORIES),
            Exact(
                "producttype producttypename productcategoryname googleproductcategory categorycode listedin class collection department \
            itunescategorytext",
            ),
        ],
    ),
    (
        Sku,
        &[Exact(
            "sku variantsku productnumber variantid variantbarcode productcodesku reference referenceno ean ean13 gtin barcode id",
        )],
    ),
    (Parent, &[Exact("parent parentid parentsku postparent")]),
    (
        Children,
        &[Exact(
            "configurablevariations variations children childskus childids variantskus variantids",
        )],
    ),
    (Group, &[Exact("itemgroupid productgroupid groupid")]),
    (
        Available,
        &[Exact(
            "available isavailable availability instock isinstock stockstatus published ispublished \
        publishedononlinestore status poststatus active isactive enabled visible isvisible productvisible visibility \
        visibilityincatalog catalogvisibility productonline \
        \
        variantavailable availablefororder allowpurchases displaystatus productstatus itemstatus \
        publicationstatus privacystatus privacy access public ispublic availableforsale isonline mediastatusstate",
        )],
    ),
    (
        Hidden,
        &[Exact(
            "hidden ishidden deleted isdeleted discontinued archived disabled soldout outofstock draft isdraft \
        itunesblock googleplayblock podcastblock",
        )],
    ),
    (
        Stock,
        &[Exact(
            "stock stockquantity stocklevel currentstock currentstocklevel variantinventoryqty \
        variantinventoryquantity inventoryquantity inventory qty quantity \
        onhand stockqty stockcount quantityinstock \
        quantityavailable availablequantity totalinventory",
        )],
    ),
    (
        Backorder,
        &[Exact(
            "variantinventorypolicy backordersallowed allowbackorders backorders continuesellingwhenoutofstock \
        inventorypolicy actionwhenoutofstock unlimitedstock unlimitedstockflag",
        )],
    ),
    (
        Creator,
        &[Exact(
            "creator author authors bookauthor authorname artist artistname director brand brandname vendor \
        manufacturer manufacturername autor auteur itunesauthor",
        )],
    ),
    (Language, &[Exact("language lang languagecode originallanguage contentlanguage")]),
    (Origin, &[Exact("origin countryoforigin origincountry countryofmanufacture")]),
    (
        PublishedAt,
        &[Exact(
            "publishedat publicationdate releasedate availabilitydate pubdate erscheinungsdatum \
        yearofpublication releaseyear year erscheinungsjahr jahr annee published",
        )],
    ),
    (
        Tracking,
        &[Exact(
            "inventorytracking trackinventory variantinventorytracker inventorytracker variantinventorymanagement \
        inventorymanagement managestock trackstock trackquantity iscloseout",
        )],
    ),
    (
        Price,
        &[
            Exact(SALE_PRICES),
            Exact(
                "variantprice price sellingprice regularprice pricevat pricegross pricetaxincluded pricetaxexcluded",
            ),
        ],
    ),
    (
        RegularPrice,
        &[Exact("variantcompareatprice compareatprice listprice originalprice oldprice")],
    ),
    (
        SaleStart,
        &[
            Pair("sale saleprice special specialprice", "start starts startdate from fromdate"),
            Exact("datesalepricestarts dateonsalefrom salepricedatesfrom"),
        ],
    ),
    (
        SaleEnd,
        &[
            Pair("sale saleprice special specialprice", "end ends enddate to todate until"),
            Exact("datesalepriceends dateonsaleto salepricedatesto"),
        ],
    ),
    (SalePeriod, &[Exact("salepriceeffectivedate")]),
    (
        Image,
        &[Exact(
            "image imagesrc imagelink imageurl images picture pictureurl thumbnail productimageurl covermediaurl \
        internalimageurl variantimage variantimageurl imgurl imagehref thumbnailurl mediathumbnailurl \
        itunesimagehref",
        )],
    ),
    (Link, &[Exact("link url producturl productlink permalink linkhref")]),
    (
        Description,
        &[
            Exact(DESCRIPTIONS),
            Exact(
                "body bodyhtml productdescription descriptionhtml longdescription shortdescription summary \
            mediadescription itunessummary contentencoded content excerpt",
            ),
        ],
    ),
    (Tags, &[Exact("tags tag tagname keywords")]),
    (ProductType, &[Exact("type")]),
    (Size, &[Exact(SIZES)]),
    (Color, &[Exact(COLORS)]),
    (ExpiresAt, &[Exact("expiresat expirationdate expirydate")]),
    (
        MinAge,
        &[
            Exact(AGE_LIMITS),
            Exact(
                "age agemin agefrom agerating agerestriction contentrating maturityrating suggestedminage \
        audiencesuggestedminage esrb esrbrating mpaa mpaarating bbfc cero",
            ),
            Exact(AGE_LABELS),
        ],
    ),
    (
        Adult,
        &[Exact(
            "adult isadult adultonly adultsonly isadultproduct agerestricted isagerestricted nsfw explicit \
        isexplicit itunesexplicit googleplayexplicit mediaadult",
        )],
    ),
    (
        Restricted,
        &[Exact(
            "private isprivate confidential suppressed staffonly membersonly postpassword contentprotected",
        )],
    ),
    (Currency, &[Exact("pricecurrency pricecurrencycode currency currencycode currencyid")]),
    (BarredIn, &[Exact("barredin")]),
    (Sensitive, &[Exact("sensitive")]),
    (Vector, &[Exact("vector embedding")]),
    (EditorialRank, &[Exact("editorialrank")]),
    (Series, &[Exact("series show podcast"), Pair("series show podcast", "id name title")]),
    (Season, &[Exact("season"), Pair("season", "number no nr")]),
    (Episode, &[Exact("episode"), Pair("episode", "number no nr")]),
];
