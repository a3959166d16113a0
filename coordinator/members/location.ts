/**
 * IP geolocation: matches an address against the configured table, then against a city database. A web service is
 * deliberately not used, because it would learn every user's address and add an external dependency.
 */
import { readFile } from 'node:fs/promises';
import * as maxmind from 'maxmind';
import {
  type Cidr,
  cidrContains,
  normaliseIpAddress,
  parseCidr,
  parseIpAddress,
} from '../../protocol/runtime/addresses.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { coordinatorErrors } from '../errors.js';

/** Latitude and longitude in degrees. */
export interface LatLon {
  lat: number;
  lon: number;
}

export interface IpRangeLocation {
  cidr: Cidr;
  text: string;
  location: LatLon;
}

export interface GeolocationResult {
  location: LatLon | undefined;
  reason: string;
}

export interface GeoDatabase {
  find(address: string): LatLon | undefined;
}

const FROM_TABLE = 'the locations table has';

/** Whether the operator's table gave the location. */
export function isFromLocationTable({ reason }: GeolocationResult): boolean {
  return reason.startsWith(FROM_TABLE);
}

/**
 * Parses 'LAT,LON' in degrees.
 * @throws `coordinator/bad-location`
 */
export function parseLocation(text: string): LatLon {
  const parts = text.split(',').map((part) => part.trim());
  if (parts.length !== 2)
    throw coordinatorErrors('bad-location', { text, reason: 'expected two numbers separated by a comma' });
  const [lat, lon] = parts.map((part) => (/^[+-]?\d{1,3}(\.\d{1,12})?$/.test(part) ? Number(part) : Number.NaN));
  if (lat === undefined || Number.isNaN(lat) || Math.abs(lat) > 90) {
    throw coordinatorErrors('bad-location', { text, reason: 'the latitude must be a number from -90 to 90' });
  }
  if (lon === undefined || Number.isNaN(lon) || Math.abs(lon) > 180) {
    throw coordinatorErrors('bad-location', { text, reason: 'the longitude must be a number from -180 to 180' });
  }
  return { lat, lon };
}

export function parseLocationTable(table: Record<string, string>): IpRangeLocation[] {
  return Object.entries(table).map(([text, location]) => ({
    cidr: parseCidr(text),
    text,
    location: parseLocation(location),
  }));
}

/** Creates an IP geolocation function from the configured table and database. Throws if either is invalid. */
export async function openIpLocator(
  options: {
    locations: Record<string, string>;
    'geo.database': string | null;
  },
  fallback?: GeoDatabase,
): Promise<(address: string) => GeolocationResult> {
  const rules = parseLocationTable(options.locations);
  const database = options['geo.database'] === null ? fallback : await openGeoDatabase(options['geo.database']);
  return (address) => locateIpAddress(address, rules, database);
}

/** Locates an IP address by the table's longest matching range, or else by the database, and reports the source. */
export function locateIpAddress(
  address: string,
  rules: readonly IpRangeLocation[],
  database: GeoDatabase | undefined,
): GeolocationResult {
  const parsed = parseIpAddress(address);
  if (parsed === undefined) return { location: undefined, reason: 'the address is not an IP address' };
  let best: IpRangeLocation | undefined;
  for (const rule of rules) {
    if (cidrContains(rule.cidr, parsed) && (best === undefined || rule.cidr.prefix > best.cidr.prefix)) best = rule;
  }
  if (best !== undefined) return { location: best.location, reason: `${FROM_TABLE} ${best.text}` };
  const found = database?.find(address);
  if (found !== undefined) return { location: found, reason: 'the location database' };
  return { location: undefined, reason: database ? 'unknown to the location database' : 'no location database' };
}

/** Locates a node by the first of these multiaddrs whose IP address is known. */
export function locateNode(
  multiaddrs: readonly (string | undefined)[],
  find: (address: string) => GeolocationResult,
): LatLon | undefined {
  for (const multiaddr of multiaddrs) {
    const address = /^\/ip[46]\/([^/]+)/.exec(multiaddr ?? '')?.[1];
    const location = address === undefined ? undefined : find(address).location;
    if (location !== undefined) return location;
  }
  return undefined;
}

interface CityRecord {
  location?: { latitude?: number; longitude?: number };
  latitude?: number | string;
  longitude?: number | string;
}

/** Reads the bytes of an MMDB file, with either MaxMind's nested or DB-IP's flat records. */
export function parseGeoDatabase(bytes: Buffer): GeoDatabase {
  const reader = new maxmind.Reader(bytes);
  return {
    find(address) {
      const parsed = parseIpAddress(address);
      // An IPv4 database would take the first 32 bits of an IPv6 address for an IPv4 address.
      if (parsed === undefined || (parsed.bits === 128 && reader.metadata.ipVersion === 4)) return undefined;
      const record = reader.get(normaliseIpAddress(address)) as CityRecord | null;
      const lat = Number(record?.location?.latitude ?? record?.latitude ?? Number.NaN);
      const lon = Number(record?.location?.longitude ?? record?.longitude ?? Number.NaN);
      return Number.isFinite(lat) && Number.isFinite(lon) ? { lat, lon } : undefined;
    },
  };
}

/**
 * Opens an MMDB file.
 * @throws `coordinator/no-geo-database`
 */
export async function openGeoDatabase(file: string): Promise<GeoDatabase> {
  try {
    return parseGeoDatabase(await readFile(file));
  } catch (error) {
    throw coordinatorErrors('no-geo-database', { file, reason: describeError(error) }, { cause: error });
  }
}
