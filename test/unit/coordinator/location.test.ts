import { describe, expect, it } from 'vitest';
import {
  locateIpAddress,
  openGeoDatabase,
  parseLocation,
  parseLocationTable,
} from '../../../coordinator/members/location.js';

describe('locating a client', () => {
  it.each([
    ['59.86,17.64', { lat: 59.86, lon: 17.64 }],
    [' -37.8 , +145 ', { lat: -37.8, lon: 145 }],
  ])('parses the location %s', (text, location) => {
    expect(parseLocation(text)).toEqual(location);
  });

  it.each(['', '1', '1,2,3', '91,0', '0,181', 'a,b', '1e1,2', 'NaN,0', '0x1,2'])(
    'rejects the location "%s"',
    (text) => {
      expect(() => parseLocation(text)).toThrow(expect.objectContaining({ code: 'coordinator/bad-location' }));
    },
  );

  it('prefers the longest matching prefix in the table over the database', () => {
    const rules = parseLocationTable({ '10.0.0.0/8': '1,1', '10.1.0.0/16': '2,2' });
    const database = { find: () => ({ lat: 9, lon: 9 }) };
    expect(locateIpAddress('10.1.2.3', rules, database)).toEqual({
      location: { lat: 2, lon: 2 },
      reason: 'the locations table has 10.1.0.0/16',
    });
    expect(locateIpAddress('10.2.2.3', rules, database).location).toEqual({ lat: 1, lon: 1 });
    expect(locateIpAddress('192.0.2.1', rules, database).location).toEqual({ lat: 9, lon: 9 });
    expect(locateIpAddress('192.0.2.1', rules, undefined).location).toBeUndefined();
    expect(locateIpAddress('nowhere', rules, database).location).toBeUndefined();
  });

  it('reports a location database that cannot be read', async () => {
    await expect(openGeoDatabase('/nonexistent.mmdb')).rejects.toMatchObject({ code: 'coordinator/no-geo-database' });
  });
});
